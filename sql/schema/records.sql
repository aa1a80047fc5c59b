-- Records of settled events

-- The delivery log: one receipt for each successful delivery. The rows are in six child tables, which rotate.
-- Writer: internal/store/records
-- Bound: `delivery_log.retention`. A row stays while a slot, a held checkpoint or an open replay needs it.
-- Users: read
-- Refers to: destinations, replays, delivery_targets
CREATE TABLE cdc_relay.deliveries (
  outbox_id      text        NOT NULL,
  destination    text        NOT NULL,
  commit_lsn     pg_lsn      NOT NULL,
  tx_index       bigint      NOT NULL, -- index within the transaction, from 0
  delivered_at   timestamptz NOT NULL,
  attempts       integer     NOT NULL,
  status_code    integer,
  latency_ms     double precision, -- from the row's commit to the receiver's answer
  replay_id      text, -- null for the first delivery
  system_id      integer     NOT NULL DEFAULT 1,
  outbox         text,
  destination_id text,
  xid            bigint, -- null in new rows
  event_xid      bigint, -- null in new rows
  stamp          text
);
ALTER TABLE cdc_relay.deliveries REPLICA IDENTITY FULL;
CREATE INDEX deliveries_position ON cdc_relay.deliveries (commit_lsn, tx_index);
CREATE INDEX deliveries_delivered_at ON cdc_relay.deliveries USING brin (delivered_at);
CREATE INDEX deliveries_outbox_id ON cdc_relay.deliveries
  USING brin (outbox_id text_bloom_ops (n_distinct_per_range = 2500, false_positive_rate = 0.01))
  WITH (pages_per_range = 32, autosummarize = on);
CREATE INDEX deliveries_endpoint ON cdc_relay.deliveries (destination_id, system_id, commit_lsn, tx_index)
  WHERE destination_id <> '';
DO $$ BEGIN
  FOR n IN 0..5 LOOP
    EXECUTE format('CREATE TABLE cdc_relay.deliveries_%s (LIKE cdc_relay.deliveries INCLUDING ALL);
      ALTER TABLE cdc_relay.deliveries_%1$s REPLICA IDENTITY FULL, INHERIT cdc_relay.deliveries', n);
  END LOOP;
END $$;
-- The child tables only inherit these columns. An entry from before receipts has null in all but the first.
ALTER TABLE cdc_relay.deliveries
  ADD id_prefix        text, -- the receiver got this text and outbox_id as the id
  ADD target_id        bigint,
  ADD duration_ms      real, -- of the successful attempt
  ADD body_sha256      bytea, -- of the body as sent; in a batch, of the event's item
  ADD event_type       text,
  ADD aggregate_type   text,
  ADD aggregate_id     text,
  ADD tenant           text,
  ADD earlier_statuses smallint[], -- of the last 50 failed attempts, the oldest first; 0 without an HTTP response
  ADD response         bytea; -- with `delivery_log.responses`: its first 256 bytes, or the queue's message id
-- ANALYZE would copy responses to pg_stats, where they outlast an erasure.
ALTER TABLE cdc_relay.deliveries ALTER response SET STATISTICS 0, ALTER body_sha256 SET STATISTICS 0;
DO $$ DECLARE
  part text;
BEGIN
  FOREACH part IN ARRAY '{"",_0,_1,_2,_3,_4,_5}'::text[] LOOP
    EXECUTE format('CREATE INDEX deliveries%s_owner ON cdc_relay.deliveries%1$s USING brin (
        tenant text_bloom_ops (n_distinct_per_range = 700, false_positive_rate = 0.01),
        aggregate_id text_bloom_ops (n_distinct_per_range = 700, false_positive_rate = 0.01))
      WITH (pages_per_range = 16, autosummarize = on)', part);
  END LOOP;
END $$;

-- Where deliveries went, and how their bodies were made: one row for each version of a destination.
-- Writer: internal/store/records
-- Bound: Deleted when the delivery log no longer refers to it, and a day after 1.5 times `delivery_log.retention`.
-- Users: read
CREATE TABLE cdc_relay.delivery_targets (
  id               bigint      PRIMARY KEY, -- a hash of the other columns but used_at
  address          text        NOT NULL, -- the URL, without user, password and the values of its query
  body             text        NOT NULL,
  is_batch         boolean     NOT NULL,
  source           text        NOT NULL, -- of CloudEvents
  transform        text        NOT NULL, -- '' for a static destination, whose program may have secrets
  transform_sha256 text        NOT NULL, -- '' without a transform
  used_at          timestamptz NOT NULL DEFAULT now(), -- the last delivery was at most two hours later
  payload_version  text        NOT NULL DEFAULT '', -- of the destination
  conversions      bytea -- the programs that lead to that version, as JSON
);

-- Removes the summary of the first block range. Each of the next 2,000 rows would rewrite it, at 3 kB of WAL.
CREATE FUNCTION cdc_relay.desummarize(segment regclass) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_catalog.brin_desummarize_range(i.indexrelid, 0) FROM pg_catalog.pg_index i
  JOIN pg_catalog.pg_class c ON c.oid = i.indexrelid JOIN pg_catalog.pg_am a ON a.oid = c.relam
  WHERE i.indrelid = segment AND a.amname = 'brin';
END $$;

-- Empties a table of the log for a role that doesn't own it. The caller has locked the table, which needs the privilege
-- to change its rows.
CREATE FUNCTION cdc_relay.empty_log(segment regclass) RETURNS void
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  log regclass := $name$cdc_relay.deliveries$name$;
BEGIN
  IF segment <> log AND NOT EXISTS (SELECT FROM pg_inherits WHERE inhrelid = segment AND inhparent = log)
    OR NOT EXISTS (SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND relation = segment AND granted
      AND mode = 'AccessExclusiveLock') THEN
    RAISE insufficient_privilege USING MESSAGE = format('%s is not a locked table of the delivery log', segment);
  END IF;
  EXECUTE 'TRUNCATE ONLY ' || segment;
  PERFORM cdc_relay.desummarize(segment);
END $$;

-- Since when the delivery log is complete. Before that, a missing delivery proves nothing.
-- Writer: internal/store/records
-- Bound: A few rows, and one for each system.
-- Users: no
-- Refers to: deliveries
CREATE TABLE cdc_relay.trimmed (
  what      text        PRIMARY KEY, -- deliveries, unmatched, log start, log gap or log first run
  lsn       pg_lsn      NOT NULL,
  at        timestamptz NOT NULL,
  system_id integer     NOT NULL DEFAULT 1
);

-- With `delivery_log.payloads`, the delivered events that have no outbox row.
-- Writer: internal/store/records
-- Bound: `delivery_log.retention`.
-- Users: no
CREATE TABLE cdc_relay.messages (
  outbox         text        NOT NULL,
  id             text        NOT NULL,
  aggregate_type text,
  aggregate_id   text,
  event_type     text,
  tenant         text,
  headers        json,
  payload        json        NOT NULL,
  created_at     timestamptz NOT NULL,
  PRIMARY KEY (outbox, id)
);
CREATE INDEX messages_created_at ON cdc_relay.messages USING brin (created_at);

-- Finished deliveries whose outbox row stays unmarked: dead and discarded ones, and the event's other deliveries. They
-- outlive letters and log, so that a gap doesn't send them again.
-- Writer: internal/store/records, and the function note_settled
-- Bound: A row is deleted when its outbox row is marked or gone. That of a discard outlasts the mark.
-- Users: no
-- Refers to: dead_letters, deliveries
CREATE TABLE cdc_relay.settled (
  id             bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  outbox         text, -- null if there is only one
  outbox_id      text        NOT NULL,
  destination    text        NOT NULL,
  state          text        NOT NULL,
  xid            bigint, -- the row is older than this transaction
  settled_at     timestamptz NOT NULL DEFAULT now(),
  destination_id text,
  event_xid      bigint,
  committed_at   timestamptz,
  stamp          text,
  kind           text,
  CHECK (state IN ('DELIVERED', 'DEAD', 'DISCARDED'))
);
CREATE INDEX settled_outbox_id ON cdc_relay.settled (outbox_id);

-- Copies the end of a dead or discarded letter to settled, and removes the copy at a retry.
CREATE FUNCTION cdc_relay.note_settled() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
BEGIN
  IF coalesce(pg_partition_root(TG_RELID), TG_RELID) <> $name$cdc_relay.dead_letters$name$::regclass THEN
    RAISE insufficient_privilege USING MESSAGE = format('note_settled is not a trigger for %s', TG_RELID::regclass);
  END IF;
  DELETE FROM cdc_relay.settled s WHERE s.outbox_id = NEW.outbox_id
    AND coalesce(nullif(s.destination_id, ''), s.destination) = coalesce(nullif(NEW.destination_id,
      ''), NEW.destination)
    AND s.outbox IS NOT DISTINCT FROM NEW.outbox AND coalesce(s.xid <= NEW.xid OR s.stamp = NEW.stamp, true);
  IF NEW.state IN ('DEAD', 'DISCARDED') THEN
    INSERT INTO cdc_relay.settled
        (outbox, outbox_id, destination, destination_id, state, xid, event_xid, committed_at, stamp, kind)
      VALUES (NEW.outbox, NEW.outbox_id, NEW.destination, NEW.destination_id, NEW.state, NEW.xid, NEW.event_xid,
        NEW.committed_at, NEW.stamp, NEW.kind);
  END IF;
  RETURN NULL;
END $$;
CREATE TRIGGER note_settled AFTER INSERT ON cdc_relay.dead_letters FOR EACH ROW
  WHEN (NEW.state IN ('DEAD', 'DISCARDED') AND NEW.destination <> 'inbox-queue')
    EXECUTE FUNCTION cdc_relay.note_settled();
CREATE TRIGGER note_settled_again AFTER UPDATE OF state ON cdc_relay.dead_letters FOR EACH ROW
  WHEN (OLD.state <> NEW.state AND NEW.destination <> 'inbox-queue'
    AND (OLD.state IN ('DEAD', 'DISCARDED') OR NEW.state IN ('DEAD', 'DISCARDED') OR NEW.replay_id IS NOT NULL))
      EXECUTE FUNCTION cdc_relay.note_settled();

-- Delivered rows whose outbox has refused the mark so far.
-- Writer: internal/store/records
-- Bound: A row is deleted when its outbox row is marked or gone.
-- Users: read
CREATE TABLE cdc_relay.unmarked (
  outbox_id       text        PRIMARY KEY, -- with the outbox's name as a prefix
  reason          text        NOT NULL,
  attempts        integer     NOT NULL DEFAULT 1,
  since           timestamptz NOT NULL,
  next_attempt_at timestamptz NOT NULL,
  outbox          text,
  xid             bigint, -- null in new rows
  stamp           text
);
CREATE INDEX unmarked_due ON cdc_relay.unmarked (next_attempt_at);

-- Rows that a slot has passed without a delivery: reported ones, and unmatched ones of outboxes without marks.
-- Writer: internal/store/records
-- Bound: A row is deleted when its outbox row is marked or gone. An unmatched one lasts for `delivery_log.retention`.
-- Users: no
-- Refers to: outboxes
CREATE TABLE cdc_relay.passed (
  outbox    uuid        NOT NULL, -- outboxes.id
  outbox_id text        NOT NULL,
  passed_at timestamptz NOT NULL DEFAULT now(),
  stamp     text,
  state     text, -- null means REPORTED in an outbox with marks, else UNMATCHED
  reason    text, -- why it is REPORTED
  CHECK (state IN ('UNMATCHED', 'REPORTED', 'REQUESTED'))
);
ALTER TABLE cdc_relay.passed REPLICA IDENTITY FULL;
CREATE INDEX passed_outbox_id ON cdc_relay.passed (outbox, outbox_id);
CREATE INDEX passed_open ON cdc_relay.passed (outbox, state) WHERE state <> 'UNMATCHED';

-- Rows that an operator has skipped at the first start, or dismissed later.
-- Writer: internal/store/records
-- Bound: One row for each; never deleted.
-- Users: no
CREATE TABLE cdc_relay.skipped (
  outbox_id  text        PRIMARY KEY, -- with the outbox's name as a prefix
  skipped_at timestamptz NOT NULL DEFAULT now(),
  xid        bigint, -- null in new rows
  stamp      text
);

-- Events that were cancelled or erased, also for destinations that are added later.
-- Writer: internal/store/records, and the functions cancel and cancel_letter
-- Bound: Deleted after `delivery_log.retention`, once the outbox row is gone.
-- Users: no
CREATE TABLE cdc_relay.withdrawn_events (
  kind              text        NOT NULL,
  outbox            text, -- '' for the unnamed outbox; null for any
  outbox_id         text        NOT NULL,
  stamp             text, -- null until the event is known
  pending           boolean     NOT NULL DEFAULT false, -- no relay has discarded the event's stored deliveries yet
  withdrawn_at      timestamptz NOT NULL DEFAULT clock_timestamp(), -- it covers only events that were written before
  xid               bigint      NOT NULL DEFAULT pg_current_xact_id()::text::bigint,
  lsn               pg_lsn      NOT NULL DEFAULT pg_current_wal_insert_lsn(),
  system_identifier text        NOT NULL DEFAULT (pg_control_system()).system_identifier::text,
  CHECK (kind IN ('CANCELLED', 'ERASED'))
);
ALTER TABLE cdc_relay.withdrawn_events REPLICA IDENTITY FULL;
CREATE INDEX withdrawn_events_outbox_id ON cdc_relay.withdrawn_events (outbox_id);
CREATE INDEX withdrawn_events_pending ON cdc_relay.withdrawn_events (withdrawn_at) WHERE pending;

-- For applications: cancels a delayed event when the caller's transaction commits.
CREATE FUNCTION cdc_relay.cancel(id anycompatible, outbox text DEFAULT NULL) RETURNS void
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  names text[] := ARRAY(SELECT DISTINCT o.name FROM cdc_relay.outboxes o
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
  INSERT INTO cdc_relay.withdrawn_events (kind, outbox, outbox_id, pending)
    SELECT 'CANCELLED', CASE WHEN cancel.outbox IS NOT NULL THEN names[1] END, spelling, true
    FROM (SELECT event UNION SELECT lower(event)
      WHERE event ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$') s (spelling);
END $$;

-- Discards a cancelled delivery whenever it is stored, released or scheduled. A retry of the discarded delivery undoes
-- the cancellation.
CREATE FUNCTION cdc_relay.cancel_letter() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  covering tid[];
BEGIN
  IF coalesce(pg_partition_root(TG_RELID), TG_RELID) <> $name$cdc_relay.dead_letters$name$::regclass THEN
    RAISE insufficient_privilege USING MESSAGE = format('cancel_letter is not a trigger for %s', TG_RELID::regclass);
  END IF;
  covering := ARRAY(SELECT w.ctid FROM cdc_relay.withdrawn_events w
    WHERE w.outbox_id = NEW.outbox_id AND w.kind = 'CANCELLED' AND coalesce(w.outbox = coalesce(NEW.outbox, ''), true)
      -- A row that was read from its table has no position, so its stamp decides.
      AND CASE WHEN NEW.written_lsn = '0/0' THEN coalesce(w.stamp = NEW.stamp
          OR split_part(w.stamp, ' ', 1) <> split_part(NEW.stamp, ' ', 1), true)
        WHEN w.system_identifier = (SELECT s.system_identifier FROM cdc_relay.systems s WHERE s.id = NEW.system_id)
          THEN least(NEW.written_lsn, NEW.commit_lsn) <= w.lsn
        ELSE NEW.committed_at <= w.withdrawn_at END);
  IF covering = '{}' THEN
    RETURN NEW;
  ELSIF TG_OP = 'UPDATE' AND OLD.state = 'DISCARDED' THEN
    DELETE FROM cdc_relay.withdrawn_events WHERE ctid = ANY (covering);
    RETURN NEW;
  END IF;
  UPDATE cdc_relay.withdrawn_events SET outbox = coalesce(NEW.outbox, ''), stamp = NEW.stamp
    WHERE ctid = ANY (covering) AND stamp IS NULL AND NEW.stamp IS NOT NULL;
  NEW.state := 'DISCARDED';
  NEW.reason := 'cancelled';
  NEW.next_attempt_at := NULL;
  RETURN NEW;
END $$;
CREATE TRIGGER cancel_letter BEFORE INSERT OR UPDATE OF state ON cdc_relay.dead_letters FOR EACH ROW
  WHEN (NEW.deliver_at IS NOT NULL AND NEW.state IN ('SCHEDULED', 'DELAYED', 'DEAD'))
  EXECUTE FUNCTION cdc_relay.cancel_letter();

-- Rules for the copies of erased events in the WAL and in memory, so that no relay sends or stores one.
-- Writer: internal/store/erasure
-- Bound: One row for each erasure; never deleted.
-- Users: no
CREATE TABLE cdc_relay.erasures (
  id                bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  kind              text        NOT NULL,
  keys              text[]      NOT NULL, -- the id or the tenant, in each spelling that events have
  aggregate_type    text, -- null for all
  outboxes          text[], -- null for all; '' is the unnamed outbox
  system_identifier text        NOT NULL,
  snapshot_xmax     bigint      NOT NULL, -- only the events that this snapshot sees are erased
  snapshot_xip      bigint[]    NOT NULL,
  snapshot_at       timestamptz NOT NULL,
  lsn               pg_lsn      NOT NULL, -- a slot that has passed it has none of the events
  ended_xid         bigint, -- a transaction that began after the erasure had committed
  ended_at          timestamptz,
  applied_by        text[]      NOT NULL DEFAULT '{}', -- the slots whose relays no longer send or store the events
  tenants           text[], -- null for all; '' stands for events without a tenant
  tenant_keys       text[], -- COMPAT: replaces keys in a rule that 0.9.0 must not apply, since it ignores tenants
  CHECK (kind IN ('event', 'aggregate', 'tenant', 'discard'))
);
CREATE TRIGGER notify_relays AFTER INSERT OR UPDATE OF ended_xid ON cdc_relay.erasures FOR EACH ROW
  EXECUTE FUNCTION cdc_relay.notify_relays('erasures');
