-- When the relay began to deliver an outbox, and the next transaction id at that time. Rows that were marked earlier
-- were sent by something else, such as a poller. The defaults also apply to outboxes that release 0.5.0 registers.
ALTER TABLE {{.schema}}.outboxes ADD COLUMN began_at timestamptz NOT NULL DEFAULT now(), ADD COLUMN began_xid bigint;
ALTER TABLE {{.schema}}.outboxes ALTER began_xid SET DEFAULT pg_snapshot_xmax(pg_current_snapshot())::text::bigint;

-- An existing outbox gets the earliest trace of the relay.
UPDATE {{.schema}}.outboxes SET began_at = least(horizon_at,
  (SELECT min(made_at) FROM {{.schema}}.slot_state), (SELECT min(at) FROM {{.schema}}.trimmed))
  WHERE began_xid IS NULL;
