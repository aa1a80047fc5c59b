// An endpoint's OAuth client credentials, in its form.

import { checkbox, field, h } from './ui.js';

export function oauthChoice({ oauth }) {
  const plain = { autocomplete: 'off', spellcheck: false };
  const secret = (name, saved) => ({ name, ...plain, placeholder: saved ? 'Unchanged' : '' });
  const fields = h('fieldset.oauth', { hidden: !oauth, disabled: !oauth, ariaLabel: 'OAuth client credentials' },
    field('Token URL', {
      name: 'token_url', type: 'url', required: true, value: oauth?.token_url ?? '', placeholder: 'https://example.com/token',
    }),
    field('Client ID', { name: 'client_id', required: true, value: oauth?.client_id ?? '', ...plain }),
    field('Client secret', { ...secret('client_secret', oauth), required: !oauth }, 'It is not shown again.'),
    field('Scopes', { name: 'scopes', value: oauth?.scopes?.join(' ') ?? '', ...plain }, 'Optional, with spaces between.'),
    field('Audience', secret('audience', oauth?.audience), 'Optional.'));
  const onchange = ({ target }) => Object.assign(fields, { hidden: !target.checked, disabled: !target.checked });
  return [
    checkbox({ name: 'oauth', checked: Boolean(oauth), onchange }, 'Authenticate with OAuth',
      'We get a token with your client credentials, and send it with each request.'),
    fields,
  ];
}

// chosenOAuth sends the placeholder of a saved value back, which keeps the value. An empty object removes OAuth.
export function chosenOAuth({ oauth }, form) {
  if (!form.has('oauth')) return oauth && {};
  return {
    token_url: form.get('token_url'), client_id: form.get('client_id'), scopes: form.get('scopes').split(/\s+/),
    client_secret: form.get('client_secret') || oauth?.client_secret, audience: form.get('audience') || oauth?.audience,
  };
}
