-- Stored facts about outbox rows, so that no transaction id or catalog row has to say which event a row is.

-- A record names its row by the id. Unless that is a uuid, it also stores the row's stamp: its created_at as it was
-- written, with the column's type. Only the stamp can prove that a later row has reused the id. It is null for uuids,
-- and in the records of earlier releases.
ALTER TABLE {{.schema}}.deliveries   ADD COLUMN stamp text;
ALTER TABLE {{.schema}}.dead_letters ADD COLUMN stamp text;
ALTER TABLE {{.schema}}.settled      ADD COLUMN stamp text;
ALTER TABLE {{.schema}}.skipped      ADD COLUMN stamp text;
ALTER TABLE {{.schema}}.unmarked     ADD COLUMN stamp text;
ALTER TABLE {{.schema}}.backlog      ADD COLUMN stamp text;
ALTER TABLE {{.schema}}.replay_items ADD COLUMN stamp text;

CREATE OR REPLACE FUNCTION {{.schema}}.note_settled() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  DELETE FROM {{.schema}}.settled s WHERE s.outbox_id = NEW.outbox_id
    AND coalesce(nullif(s.destination_id, ''), s.destination) = coalesce(nullif(NEW.destination_id, ''), NEW.destination)
    AND s.outbox IS NOT DISTINCT FROM NEW.outbox AND coalesce(s.xid <= NEW.xid OR s.stamp = NEW.stamp, true);
  IF NEW.state IN ('DEAD', 'DISCARDED') THEN
    INSERT INTO {{.schema}}.settled
        (outbox, outbox_id, destination, destination_id, state, xid, event_xid, committed_at, stamp)
      VALUES (NEW.outbox, NEW.outbox_id, NEW.destination, NEW.destination_id, NEW.state, NEW.xid, NEW.event_xid,
        NEW.committed_at, NEW.stamp);
  END IF;
  RETURN NULL;
END $$;

-- The state is null if release 0.4.0 wrote the row. That stands for REPORTED in an outbox with marks, and for UNMATCHED
-- in one without.
ALTER TABLE {{.schema}}.passed
  ADD COLUMN stamp  text,
  ADD COLUMN state  text CHECK (state IN ('UNMATCHED', 'REPORTED', 'REQUESTED')), -- REQUESTED: an operator sends it
  ADD COLUMN reason text;                                                         -- why it is REPORTED
CREATE INDEX passed_open ON {{.schema}}.passed (outbox, state) WHERE state <> 'UNMATCHED';

-- For outboxes without marks.
ALTER TABLE {{.schema}}.outboxes
  ADD COLUMN rows_since   timestamptz, -- earlier rows have no record; null stands for horizon_at
  ADD COLUMN newest_stamp text,        -- of the latest of those earlier rows, whatever its time zone
  ADD COLUMN unproven_at  timestamptz; -- a slot was ahead of its saved position, and no search has followed

-- While a backlog is unfinished: events that were recorded before this position are finished.
ALTER TABLE {{.schema}}.slot_state ADD COLUMN backlog_from pg_lsn, ADD COLUMN backlog_system integer;

-- 'log gap' is the end of the last period in which a relay delivered without the delivery log. Release 0.4.0 left
-- only checkpoints from before the log's start.
INSERT INTO {{.schema}}.trimmed (what, lsn, at)
  SELECT 'log gap', '0/0', t.at FROM {{.schema}}.trimmed t WHERE t.what = 'log start' AND isfinite(t.at)
    AND EXISTS (SELECT FROM {{.schema}}.checkpoints c WHERE c.name IS NULL AND c.saved_at < t.at)
    AND NOT EXISTS (SELECT FROM {{.schema}}.deliveries d WHERE d.delivered_at < t.at);
