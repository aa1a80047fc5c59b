-- Events that a user has withdrawn for all destinations, including those that are added later. A row is kept for as
-- long as an outbox has a row with the id.
CREATE TABLE {{.schema}}.withdrawn_events (
  kind              text        NOT NULL CHECK (kind IN ('CANCELLED', 'ERASED')),
  outbox            text,                 -- '' for the unnamed outbox; null for any
  outbox_id         text        NOT NULL,
  stamp             text,                 -- null until the event is known
  pending           boolean     NOT NULL DEFAULT false, -- no relay has discarded the event's stored deliveries yet
  -- It covers only events that were written before it.
  withdrawn_at      timestamptz NOT NULL DEFAULT clock_timestamp(),
  xid               bigint      NOT NULL DEFAULT pg_current_xact_id()::text::bigint,
  lsn               pg_lsn      NOT NULL DEFAULT pg_current_wal_insert_lsn(),
  system_identifier text        NOT NULL DEFAULT (pg_control_system()).system_identifier::text
);
CREATE INDEX withdrawn_events_outbox_id ON {{.schema}}.withdrawn_events (outbox_id);
CREATE INDEX withdrawn_events_pending ON {{.schema}}.withdrawn_events (withdrawn_at) WHERE pending;
ALTER TABLE {{.schema}}.withdrawn_events REPLICA IDENTITY FULL;

-- Where a delayed event stands in the WAL. This orders it and a cancellation, even within one transaction.
ALTER TABLE {{.schema}}.dead_letters ADD COLUMN written_lsn pg_lsn;

-- A delayed event whose deliveries were all discarded is cancelled.
INSERT INTO {{.schema}}.withdrawn_events (kind, outbox, outbox_id, lsn)
  SELECT 'CANCELLED', coalesce(outbox, ''), outbox_id, max(commit_lsn) FROM {{.schema}}.dead_letters
  WHERE deliver_at IS NOT NULL GROUP BY 2, 3 HAVING bool_and(state = 'DISCARDED');

-- Cancels a delayed event when the caller's transaction commits. It only inserts a row, so it waits for no relay, and
-- sends no notification. outbox is the name of an outbox, or its schema.table.
CREATE FUNCTION {{.schema}}.cancel(id anycompatible, outbox text DEFAULT NULL) RETURNS void
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  names text[] := ARRAY(SELECT DISTINCT o.name FROM {{.schema}}.outboxes o
    WHERE cancel.outbox IS NULL OR cancel.outbox = o.name OR 'table:' || cancel.outbox = o.source LIMIT 2);
  event text := id;
BEGIN
  IF event IS NULL THEN
    RAISE null_value_not_allowed USING MESSAGE = 'cancel: the id is NULL';
  ELSIF outbox IS NOT NULL AND cardinality(names) <> 1 THEN
    RAISE invalid_parameter_value USING MESSAGE = format('cancel: %L is not one outbox', outbox),
      HINT = 'Pass the name of an outbox, or its table as schema.table.';
  ELSIF event ~ '^\d+$' AND cardinality(names) > 1 THEN
    RAISE invalid_parameter_value USING MESSAGE = format('cancel: several outboxes can have the id %s', event),
      HINT = 'Pass the outbox too: cancel(id, outbox => ''schema.table'').';
  END IF;
  -- Postgres prints a uuid in lower case.
  INSERT INTO {{.schema}}.withdrawn_events (kind, outbox, outbox_id, pending)
    SELECT 'CANCELLED', CASE WHEN cancel.outbox IS NOT NULL THEN names[1] END, spelling, true
    FROM (SELECT event UNION SELECT lower(event) WHERE event ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$') s (spelling);
END $$;
REVOKE ALL ON FUNCTION {{.schema}}.cancel(anycompatible, text) FROM PUBLIC;

-- Discards a delayed delivery that is cancelled, whenever it is stored, released or scheduled again. A retry of a
-- discarded delivery undoes the cancellation.
-- SECURITY DEFINER: processes of the previous release have no privilege on withdrawn_events.
CREATE FUNCTION {{.schema}}.cancel_letter() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  covering tid[] := ARRAY(SELECT w.ctid FROM {{.schema}}.withdrawn_events w
    WHERE w.outbox_id = NEW.outbox_id AND w.kind = 'CANCELLED' AND coalesce(w.outbox = coalesce(NEW.outbox, ''), true)
      -- A row that was read from its table has no position, so its stamp decides.
      AND CASE WHEN NEW.written_lsn = '0/0' THEN coalesce(w.stamp = NEW.stamp
          OR split_part(w.stamp, ' ', 1) <> split_part(NEW.stamp, ' ', 1), true)
        WHEN w.system_identifier = (SELECT s.system_identifier FROM {{.schema}}.systems s WHERE s.id = NEW.system_id)
          THEN least(NEW.written_lsn, NEW.commit_lsn) <= w.lsn
        ELSE NEW.committed_at <= w.withdrawn_at END);
BEGIN
  IF covering = '{}' THEN
    RETURN NEW;
  ELSIF TG_OP = 'UPDATE' AND OLD.state = 'DISCARDED' THEN
    DELETE FROM {{.schema}}.withdrawn_events WHERE ctid = ANY (covering);
    RETURN NEW;
  END IF;
  UPDATE {{.schema}}.withdrawn_events SET outbox = coalesce(NEW.outbox, ''), stamp = NEW.stamp
    WHERE ctid = ANY (covering) AND stamp IS NULL AND NEW.stamp IS NOT NULL;
  NEW.state := 'DISCARDED';
  NEW.reason := 'cancelled';
  NEW.next_attempt_at := NULL;
  RETURN NEW;
END $$;
CREATE TRIGGER cancel_letter BEFORE INSERT OR UPDATE OF state ON {{.schema}}.dead_letters FOR EACH ROW
  WHEN (NEW.deliver_at IS NOT NULL AND NEW.state IN ('SCHEDULED', 'DELAYED', 'DEAD'))
  EXECUTE FUNCTION {{.schema}}.cancel_letter();

-- A discard waits for the relays as an erasure does. Its row has no keys, and is deleted afterwards.
ALTER TABLE {{.schema}}.erasures DROP CONSTRAINT erasures_kind_check,
  ADD CONSTRAINT erasures_kind_check CHECK (kind IN ('event', 'aggregate', 'tenant', 'discard'));
