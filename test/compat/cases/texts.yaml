# What commands print into a pipe. Most cases deliver with run --until-drained, so that no heartbeat decides a line.

- name: texts of an installation without trouble
  since: 0.8.0
  config: |
    event_types: [ { name: order.paid, description: An order was paid., example: { total: 1 } } ]
  steps:
    - text: version
    - text: config check
    - { text: status, refused: true }
    - { text: doctor, refused: true, only: &checks '^(ok|FAIL) +(config|outbox table|slot|publication|schema|processes|destination main)  ' }
    - { text: init, only: &objects '^(schema|outbox|publication|slot) .*' }
    - { text: init, only: *objects }
    - text: checkpoint save before
    - sql: &paid |
        INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload) VALUES
        ('00000000-0000-0000-0000-000000000001', 'order', '00000000-0000-0000-0000-000000000009', 'order.paid', '{"n": 1}')
    - text: event list
    - text: run --until-drained
    - &alone { await: "NOT EXISTS (SELECT FROM pg_replication_slots WHERE active AND database = current_database())" }
    - { text: doctor, refused: true, only: *checks }
    - text: status
    - { text: status --check, refused: true }
    - text: destination list
    - text: destination show main
    - text: destination test main
    - text: destination preview main --event 00000000-0000-0000-0000-000000000001
    - text: event list
    - text: event show 00000000-0000-0000-0000-000000000001
    - text: event wait 00000000-0000-0000-0000-000000000001
    - text: checkpoint show before
    - { text: checkpoint list, only: '^.*before.*' }
    - text: checkpoint drop before
    - text: catalog list
    - text: catalog show order.paid
    - text: dlq list
    - text: dlq causes
    - text: replay list
    - text: reported
    - text: erase --event 00000000-0000-0000-0000-000000000001
    - text: erase --event 00000000-0000-0000-0000-000000000001 --yes

- name: texts of dead letters
  since: 0.8.0
  path: /status/410
  steps:
    - run: init
    - sql: *paid
    - { text: run --until-drained, refused: true }
    - *alone
    - text: status
    - text: destination list
    - text: destination show main
    - { text: destination test main, refused: true }
    - text: dlq list
    - text: dlq list --event-type order.refund
    - text: dlq causes
    - text: dlq show 1
    - text: event list
    - text: event show 00000000-0000-0000-0000-000000000001
    - text: dlq retry --all --dry-run
    - text: dlq discard --all --dry-run
    - text: dlq discard 1
    - text: dlq list --state DISCARDED
    - text: dlq retry --state DISCARDED 1 --detach

- name: texts of a pause
  since: 0.8.0
  steps:
    - run: init
    - text: destination pause main --reason maintenance
    - sql: *paid
    - { text: run --until-drained, refused: true }
    - *alone
    - text: status
    - text: destination list
    - text: destination show main
    - text: dlq list --state SCHEDULED
    - text: dlq causes --state SCHEDULED
    - text: destination pause main --reason maintenance
    - text: destination resume main
    - text: destination resume main

- name: texts of repairs
  since: 0.8.0
  config: |
    # continues the list of destinations
      - { name: gone, url: "<receiver>/status/410", secrets: [ <secret> ], allow_private_networks: true }
  steps:
    - start: true
    - run: checkpoint save before
    - sql: *paid
    - await: EXISTS (SELECT FROM cdc_relay.dead_letters) AND EXISTS (SELECT FROM cdc_relay.deliveries)
    - run: event wait
      refused: true
    - text: replay --from-checkpoint before --destination main --dry-run
    - text: replay --from-checkpoint before --destination main
    - sql: UPDATE cdc_relay.replays SET id = '00000000-0000-0000-0000-000000000005'
    - text: replay show 00000000-0000-0000-0000-000000000005
    - { text: replay cancel 00000000-0000-0000-0000-000000000005, refused: true }
    - text: recover --destination main --since 1h --dry-run
    - text: recover --destination main --since 1h
    - { text: recover --destination gone --since 1h, refused: true }
    - { text: dlq retry --all, refused: true }
    - text: replay list

- name: texts of dynamic destinations
  since: 0.8.0
  config: |
    outbox: { columns: { tenant: tenant } }
    destinations_table: { enabled: true }
  steps:
    - run: init
    - text: destination add partner --url https://partner.example/hook --tenant acme --event-type order.*
    - text: destination set partner --event-type order.paid
    - text: destination rotate partner
    - text: destination list
    - text: destination list --state pasued
      refused: true
    - text: destination show partner
    - text: destination pause --tenant acme
    - text: destination resume --tenant acme
    - text: destination disable partner
    - text: destination enable partner
    - text: destination remove --tenant acme
    - text: destination remove partner

- name: texts of the inbox
  since: 0.8.0
  config: |
    inbox: { listen: "<inbox>", partners: [ { name: hub, preset: github, secrets: [ s ] } ] }
  steps:
    - text: config check
    - run: init
    - text: inbox list
    - sql: |
        INSERT INTO webhook_inbox (id, partner_name, partner_event_id, event_type, payload, status, attempts, last_error)
        VALUES ('00000000-0000-0000-0000-000000000001', 'hub', 'd1', 'push', '{"n": 1}', 'QUARANTINED', 4, 'HTTP 500')
    - text: status
    - text: inbox list
    - text: inbox show 00000000-0000-0000-0000-000000000001
    - text: inbox retry --all --dry-run
    - text: inbox retry --all
    - text: inbox discard --all
    - text: inbox replay --since 1h --dry-run
