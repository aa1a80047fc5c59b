// What an endpoint has received: the body of one delivery, and the export of all.

import { download } from './api.js';
import { button, card, checkbox, code, copyButton, dialog, empty, h, indent, radio, toast } from './ui.js';

const whyNotShown = {
  changed: 'The event has changed since we sent it.',
  gone: 'We no longer store this event.',
  not_recorded: 'We have no record of what this request contained.',
  other_transform: 'We can no longer rebuild this request.',
};

const notes = (isBase64, isTruncated) => `${isBase64 ? ' (base64)' : ''}${isTruncated ? ' (shortened)' : ''}`;

// contentCard shows the body that was sent, or else the payload that is due. The body keeps its bytes, so that a copy of
// it has the hash.
export function contentCard(delivery) {
  if (delivery.state !== 'delivered') {
    const payload = delivery.payload !== null && code(indent(delivery.payload));
    return card(`Payload${notes(delivery.payload_base64, delivery.payload_truncated)}`, payload && copyButton(payload),
      payload || empty('Not available', 'The payload of this event can’t be shown.'));
  }
  const body = delivery.body !== undefined && code(delivery.body);
  const title = delivery.in_batch ? 'Item as sent in a batch' : 'Body as sent';
  return card(title + notes(delivery.body_base64, delivery.body_truncated), body && copyButton(body),
    body || empty('Not available', whyNotShown[delivery.content]),
    delivery.body_sha256 && h('div.attempt', h('small', 'SHA-256 ', h('code', delivery.body_sha256))));
}

// exportButton offers the delivered events that match a filter of the list as a file.
export function exportButton(endpoint, filter) {
  const names = ['event_id', 'event_type', 'aggregate_id', 'since', 'until'].filter((name) => filter[name]);
  const which = names.length ? 'each successful delivery that matches the filter' : 'each successful delivery on record';
  return button('Export', () => dialog({
    title: 'Export deliveries',
    label: 'Download',
    content: [
      h('p', `The file has ${which}: when and where we sent it, your answer, and the hash of its body.`),
      radio({ name: 'format', value: 'csv', checked: true }, 'CSV', 'For spreadsheets'),
      radio({ name: 'format', value: 'jsonl' }, 'JSON Lines', 'For programs'),
      checkbox({ name: 'bodies' }, 'Include the bodies'),
    ],
    async submit(form) {
      const format = form.get('format');
      const query = new URLSearchParams([
        ...names.map((name) => [name, filter[name]]), ['format', format], ['bodies', form.has('bodies')],
      ]);
      const warning = await download(`/endpoints/${endpoint.id}/receipts?${query}`, `deliveries.${format}`);
      toast(warning ?? 'The export is complete.');
    },
  }), 'plain', 'export');
}
