-- A claim on a parked delivery. While it lasts, no other process sends the letter, or a later letter of its lane. It is
-- a row of its own, because every update of dead_letters writes the payload to the WAL again.
CREATE TABLE {{.schema}}.claims (
  letter_id bigint      PRIMARY KEY,
  until     timestamptz NOT NULL
);

-- Earlier releases claim a letter by setting next_attempt_at to the end of the lease. The trigger skips that update if
-- the letter has a claim, and otherwise notes it in claimed_until. Later releases set cdc_relay.settling.
-- SECURITY DEFINER: processes of earlier releases have no privilege on claims.
CREATE OR REPLACE FUNCTION {{.schema}}.note_claim() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
BEGIN
  IF EXISTS (SELECT FROM {{.schema}}.claims WHERE letter_id = NEW.id AND until > clock_timestamp()) THEN
    RETURN NULL;
  END IF;
  NEW.claimed_until := NEW.next_attempt_at;
  RETURN NEW;
END $$;
CREATE OR REPLACE TRIGGER note_claim BEFORE UPDATE OF next_attempt_at ON {{.schema}}.dead_letters FOR EACH ROW
  WHEN (current_setting('cdc_relay.settling', true) IS DISTINCT FROM 'on' AND NEW.next_attempt_at > clock_timestamp()
    AND OLD.state = 'SCHEDULED' AND NEW.state = 'SCHEDULED' AND NEW.rounds = OLD.rounds
    AND NEW.attempt_count = OLD.attempt_count AND NEW.retry_id IS NOT DISTINCT FROM OLD.retry_id
    AND (OLD.next_attempt_at IS NULL OR OLD.next_attempt_at <= NEW.updated_at))
  EXECUTE FUNCTION {{.schema}}.note_claim();

-- kind is null for a delivery that the stream owes its destination, and in the rows of earlier releases.
-- retried_at is set from a retry until the next result. A destination that is down is then tested with the letter.
ALTER TABLE {{.schema}}.dead_letters ADD COLUMN kind text, ADD COLUMN retried_at timestamptz,
  ADD CONSTRAINT dead_letters_kind_check CHECK (kind IN ('RESEND', 'NOTICE')) NOT VALID; -- Existing rows have no kind.
ALTER TABLE {{.schema}}.settled ADD COLUMN kind text;

CREATE OR REPLACE FUNCTION {{.schema}}.note_settled() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
BEGIN
  DELETE FROM {{.schema}}.settled s WHERE s.outbox_id = NEW.outbox_id
    AND coalesce(nullif(s.destination_id, ''), s.destination) = coalesce(nullif(NEW.destination_id, ''), NEW.destination)
    AND s.outbox IS NOT DISTINCT FROM NEW.outbox AND coalesce(s.xid <= NEW.xid OR s.stamp = NEW.stamp, true);
  IF NEW.state IN ('DEAD', 'DISCARDED') THEN
    INSERT INTO {{.schema}}.settled
        (outbox, outbox_id, destination, destination_id, state, xid, event_xid, committed_at, stamp, kind)
      VALUES (NEW.outbox, NEW.outbox_id, NEW.destination, NEW.destination_id, NEW.state, NEW.xid, NEW.event_xid,
        NEW.committed_at, NEW.stamp, NEW.kind);
  END IF;
  RETURN NULL;
END $$;

-- A retry of dead letters. Its letters have the id as replay_id or retry_id, until a later retry takes them.
CREATE TABLE {{.schema}}.retries (
  id     text   PRIMARY KEY,
  state  text   NOT NULL DEFAULT 'STARTED' CHECK (state IN ('STARTED', 'INTERRUPTED', 'FAILED')),
  reason text   NOT NULL DEFAULT '',
  total  bigint NOT NULL DEFAULT 0 -- the letters that it has scheduled
);
INSERT INTO {{.schema}}.retries (id, state, reason, total)
  SELECT subject, CASE WHEN outcome LIKE 'failed: %' THEN 'FAILED'
      WHEN outcome LIKE '%, then interrupted' THEN 'INTERRUPTED' ELSE 'STARTED' END,
    coalesce(substring(outcome FROM '^failed: (.*)'), ''), coalesce(substring(outcome FROM '^\d+')::bigint, 0)
  FROM {{.schema}}.audit WHERE action = 'dead-letters.replay' AND outcome IS NOT NULL ON CONFLICT DO NOTHING;
