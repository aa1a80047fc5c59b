- name: a paused destination is saved by DELETE and INSERT
  since: 0.2.0
  config: &dynamic |
    outbox: { columns: { tenant: tenant } }
    destinations_table: { enabled: true }
    retry: { inline: { attempts: 1 }, schedule: [ 1h, 1h ] }
  steps:
    - start: true
    - sql: &park |
        INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
        VALUES ('hooks', 'acme', '<receiver>/status/500', '{<secret>}', '{"allow_private_networks": true}');
        INSERT INTO outbox_events (id, tenant, payload) VALUES ('00000000-0000-0000-0000-000000000001', 'acme', '1')
    - await: EXISTS (SELECT FROM cdc_relay.dead_letters)
    - run: destination pause hooks
    - sql: |
        DELETE FROM cdc_relay.destinations;
        INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
        VALUES ('hooks', 'acme', '<receiver>/saved', '{<secret>}', '{"allow_private_networks": true}')
    - await: &applied EXISTS (SELECT FROM cdc_relay.destination_versions WHERE definition ->> 'url' LIKE '%/saved')
    - run: destination show hooks
    - run: destination resume hooks
    - sql: UPDATE cdc_relay.dead_letters SET next_attempt_at = now() WHERE state = 'SCHEDULED'
    - await: &settled NOT EXISTS (SELECT FROM cdc_relay.dead_letters WHERE state = 'SCHEDULED')
    - query: SELECT state FROM cdc_relay.dead_letters

- name: a destination is saved with another tenant
  since: 0.2.0
  config: *dynamic
  steps:
    - start: true
    - sql: *park
    - await: EXISTS (SELECT FROM cdc_relay.dead_letters)
    - sql: |
        DELETE FROM cdc_relay.destinations;
        INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
        VALUES ('hooks', 'bolt', '<receiver>/saved', '{<secret>}', '{"allow_private_networks": true}')
    - await: *applied
    - sql: UPDATE cdc_relay.dead_letters SET next_attempt_at = now() WHERE state = 'SCHEDULED'
    - await: *settled
    - query: SELECT state FROM cdc_relay.dead_letters

- name: release 0.2.0 has parked an event before its destination was saved
  since: 0.2.0
  config: *dynamic
  steps:
    - schema: 14
    - sql: &add |
        INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
        VALUES ('hooks', 'acme', '<receiver>/hooks', '{<secret>}', '{"allow_private_networks": true}')
    - sql: |
        CREATE TABLE outbox_events (id uuid PRIMARY KEY, tenant text, aggregate_type text, aggregate_id text,
          event_type text, payload jsonb NOT NULL, created_at timestamptz DEFAULT now(), processed_at timestamptz);
        INSERT INTO outbox_events (id, tenant, payload, processed_at)
        VALUES ('00000000-0000-0000-0000-000000000001', 'acme', '1', now());
        INSERT INTO cdc_relay.dead_letters (outbox_id, destination, state, reason, commit_lsn, tx_index, committed_at,
          payload, payload_kind, next_attempt_at)
        VALUES ('00000000-0000-0000-0000-000000000001', 'hooks', 'SCHEDULED', '', '0/2', 0, now() - interval '1 hour',
          '1', 'json', now())
    - start: true
    - await: *settled
    - query: SELECT state FROM cdc_relay.dead_letters

- name: a client writes back a URL with a hidden query
  since: 0.2.0
  config: *dynamic
  steps:
    - start: true
    - api: POST /destinations
      body: &shop |
        {"name": "shop", "url": "<receiver>/v1?shop=acme", "secrets": ["<secret>"],
         "settings": {"allow_private_networks": true}}
    - { api: GET /destinations/shop }
    - { api: PATCH /destinations/shop, body: '{"url": "<receiver>/v2?<query>&page=2"}' }
    - { api: POST /destinations/shop/test, body: "{}" }

- name: a client copies a URL with a hidden query
  since: 0.2.0
  config: *dynamic
  steps:
    - start: true
    - { api: POST /destinations, body: *shop }
    - { api: GET /destinations/shop }
    - api: POST /destinations
      body: |
        {"name": "copy", "url": "<receiver>/copy?<query>", "secrets": ["<secret>"],
         "settings": {"allow_private_networks": true}}
    - { api: POST /destinations/copy/test, body: "{}" }

- name: a row with computed numbers
  since: 0.2.0
  config: *dynamic
  steps:
    - run: init
    - sql: *add
    - sql: |
        UPDATE cdc_relay.destinations SET settings = settings || '{"rate_limit": 16.667, "concurrency": 8.000}';
        INSERT INTO outbox_events (id, tenant, payload) VALUES ('00000000-0000-0000-0000-000000000001', 'acme', '1')
    - { run: run --until-drained }
    - run: destination show hooks

- name: commands of dynamic destinations
  since: 0.2.0
  config: *dynamic
  steps:
    - run: init
    - run: destination add hooks --tenant acme --url <receiver>/{tenant}/{id} --secret <secret> --event-type order.*
        --set allow_private_networks=true --set body=cloudevents
    - sql: |
        INSERT INTO outbox_events (id, tenant, event_type, payload)
        VALUES ('00000000-0000-0000-0000-000000000001', 'acme', 'order.paid', '{"n": 1}')
    - run: destination rotate hooks
    - run: run --until-drained
    - run: destination disable hooks
    - run: destination list
    - run: destination remove hooks
    - { run: destination show hooks, refused: true }
