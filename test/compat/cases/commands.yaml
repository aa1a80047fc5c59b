- name: flags
  steps: [ { names: flags } ]

- name: variables and tables
  config: &inbox |
    inbox: { listen: "<inbox>", partners: [ { name: hub, preset: github, secrets: [ s ] } ] }
  steps:
    - names: variables
    - run: version
    - { run: no-such-command, refused: true }
    - { run: dlq list --no-such-flag, refused: true }
    - run: init
    - run: status
    - query: |
        SELECT table_name || '.' || column_name || ' ' || udt_name FROM information_schema.columns
        WHERE table_schema = 'cdc_relay' OR table_name = 'outbox_events' ORDER BY 1
    - query: SELECT oid::regprocedure::text FROM pg_proc WHERE pronamespace = 'cdc_relay'::regnamespace ORDER BY 1

- name: a delivery and a dead letter
  destination: |-
    secrets: [ <secret>, older ]
    match: { event_types: [ "order.*" ] }
  keys: [ older ]
  config: |
    # continues the list of destinations
      - { name: gone, url: "<receiver>/status/410", secrets: [ <secret> ], allow_private_networks: true }
  steps:
    - start: true
    - run: checkpoint save before
    - sql: |
        INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload) VALUES
        ('00000000-0000-0000-0000-000000000001', 'order', '00000000-0000-0000-0000-000000000002', 'order.paid', '{"n": 1}')
    - await: |
        EXISTS (SELECT FROM cdc_relay.dead_letters) AND EXISTS (SELECT FROM cdc_relay.deliveries)
        AND EXISTS (SELECT FROM cdc_relay.checkpoints WHERE name IS NULL)
    - run: dlq list
    - run: dlq show 1
    - { run: dlq show 2, refused: true }
    - run: dlq replay --all --dry-run
    - run: checkpoint list
    - run: replay --from-checkpoint before --dry-run
    - api: GET /dead-letters
    - api: GET /dead-letters/tallies
    - api: GET /dead-letters/1
    - { api: GET /dead-letters/2, refused: true }
    - api: GET /events/00000000-0000-0000-0000-000000000001
    - { api: POST /dead-letters/discard, body: '{"filter": {}}', refused: true }
    - { api: POST /dead-letters/discard, body: '{"all": true}' }
    - { api: POST /destinations/main/pause, body: '{"reason": "work"}' }
    - run: destination resume main
    - api: GET /audit
    - names: metrics

- name: a delayed event, an erasure and a recovery
  since: 0.4.0
  config: |
    outbox: { columns: { deliver_at: deliver_at } }
    event_types: [ { name: order.paid, example: { total: 1 } } ]
  steps:
    - start: true
    - sql: |
        INSERT INTO outbox_events (id, event_type, payload, deliver_at) VALUES
        ('00000000-0000-0000-0000-000000000001', 'order.paid', '{"total": 1}', NULL),
        ('00000000-0000-0000-0000-000000000002', 'order.paid', '{"total": 2}', now() + interval '1 day')
    - run: event wait
    - run: event wait 00000000-0000-0000-0000-000000000001
    - api: GET /events/00000000-0000-0000-0000-000000000001/wait
    - run: dlq list --state DELAYED
    - run: dlq discard 00000000-0000-0000-0000-000000000002
    - run: dlq retry --state DISCARDED 00000000-0000-0000-0000-000000000002 --detach
    - query: SELECT state FROM cdc_relay.dead_letters
    - run: erase --event 00000000-0000-0000-0000-000000000002
    - run: erase --event 00000000-0000-0000-0000-000000000002 --yes
    - { api: POST /erasures, body: '{"event": "00000000-0000-0000-0000-000000000001"}' }
    - query: SELECT state FROM cdc_relay.dead_letters
    - query: SELECT payload::text FROM outbox_events ORDER BY id
    - run: recover --destination main --since 1h --dry-run
    - run: catalog list
    - api: GET /event-types

- name: an inbound webhook
  config: |
    inbox:
      listen: <inbox>
      partners: [ { name: hub, preset: github, secrets: [ "It's a Secret to Everybody" ] } ]
  steps:
    - start: true
    - &signed
      webhook: hub
      body: '{"n": 1}'
      headers: { X-GitHub-Delivery: d1, X-GitHub-Event: push, X-Hub-Signature-256: "sha256=0928501b1168f13e201d3c9916e27ab0927fb3a1a8c5eaad7d410bb37b844558" }
    - *signed
    - { webhook: hub, body: "{}", headers: { X-GitHub-Delivery: d2 }, refused: true }
    - { webhook: other, body: "{}", refused: true }
    - query: SELECT concat_ws(' ', partner_name, partner_event_id, event_type, payload, duplicate_count) FROM webhook_inbox
    - run: inbox list
    - api: GET /inbox
    - run: inbox discard --all

- name: a Zendesk retry of an event that release 0.2.0 has stored
  config: |
    inbox: { listen: "<inbox>", partners: [ { name: desk, preset: zendesk, verify: none } ] }
  steps:
    - start: true
    - sql: |
        INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, status, body_sha256, headers) VALUES
        (gen_random_uuid(), 'desk', 'e1', '{}', 'PENDING', sha256('{"id": "e1"}'), '{"X-Zendesk-Webhook-Invocation-Id": "i1"}')
    - { webhook: desk, body: '{"id": "e1"}', headers: { X-Zendesk-Webhook-Invocation-Id: i1 } }
    - query: SELECT count(*) || ' rows' FROM webhook_inbox

- name: an empty outbox whose key has a second column
  since: 0.2.0
  steps:
    - sql: |
        CREATE TABLE outbox_events (id uuid, tenant text, aggregate_type text, aggregate_id text, event_type text,
          payload jsonb NOT NULL, created_at timestamptz DEFAULT now(), processed_at timestamptz, PRIMARY KEY (id, tenant))
    - run: init
    - start: true
    - sql: INSERT INTO outbox_events (id, tenant, payload) VALUES ('00000000-0000-0000-0000-000000000001', 'a', '{}')
    - await: EXISTS (SELECT FROM outbox_events WHERE processed_at IS NOT NULL)

- name: filters of commands that match nothing
  config: *inbox
  steps:
    - run: init
    - { run: dlq discard --destination removed, warns: true }
    - { run: dlq replay --destination removed --dry-run, warns: true }
    - { run: dlq list --since <soon>, warns: true }
    - { run: "dlq list --since 2020-01-01T00:00:00Z --until 2020-01-01T00:00:00Z", warns: true }
    - { run: "dlq list --event-type order.[", warns: true }
    - { run: inbox list --partner unknown, warns: true }
    - { run: inbox replay --since <soon>, warns: true }

- name: filters of the API that match nothing
  config: *inbox
  steps:
    - start: true
    - { api: "GET /dead-letters?destination=removed", warns: true }
    - { api: "GET /dead-letters?since=<soon>", warns: true }
    - { api: "GET /inbox?partner=unknown", warns: true }
    - { api: POST /dead-letters/discard, body: '{"filter": {"destination": "removed"}}', warns: true }

- name: a replay to a removed destination
  steps:
    - start: true
    - run: checkpoint save before
    - { run: replay --from-checkpoint before --destination removed --dry-run, warns: true }

- name: too many requests with the class of permanent statuses
  since: 0.2.0
  path: /status/429
  destination: |-
    secrets: [ <secret> ]
    permanent: [ 4xx ]
  steps:
    - run: init
    - sql: INSERT INTO outbox_events (id, payload) VALUES ('00000000-0000-0000-0000-000000000001', '{}')
    - { run: run --until-drained --max 30s, refused: true }
    - query: SELECT count(*) || ' dead' FROM cdc_relay.dead_letters WHERE state = 'DEAD'
