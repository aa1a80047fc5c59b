-- Slots and gaps

-- A slot's leader, saved position and backlog. It proves that a stream continues the last one.
-- Writer: internal/store/slotstate
-- Bound: One row for each slot.
-- Users: no
-- Refers to: outboxes
CREATE TABLE cdc_relay.slot_state (
  slot_name      text        PRIMARY KEY,
  making         boolean     NOT NULL DEFAULT false, -- creation has started; the slot is unusable if it was interrupted
  base_lsn       pg_lsn      NOT NULL DEFAULT '0/0', -- commit position of backlog events, before all streamed ones
  until_lsn      pg_lsn      NOT NULL DEFAULT '0/0', -- up to here the stream can repeat rows of the backlog
  backlog_rows   bigint      NOT NULL DEFAULT 0,
  made_at        timestamptz NOT NULL DEFAULT now(),
  finished_at    timestamptz, -- when the backlog was settled
  unpublished_at timestamptz, -- records were lost then, so rows of any age may be missed
  system_id      integer     NOT NULL DEFAULT 1, -- 0 if a reshard has dropped the slot, but not its publication
  publication    text, -- that the slot is read with
  streamer       text, -- the leader's term and connection, and the start of its server
  sources        jsonb, -- what that connection read, by outboxes.id; null if it hasn't saved them
  confirmed_lsn  pg_lsn      NOT NULL DEFAULT '0/0', -- as last saved
  verified_lsn   pg_lsn      NOT NULL DEFAULT '0/0', -- the stream had every row of its sources up to here
  stopped        boolean     NOT NULL DEFAULT false, -- the streamer confirmed nothing after confirmed_lsn
  decoded_bytes  bigint      NOT NULL DEFAULT 0, -- by the server's statistics, which a new slot resets
  missed_before  bigint, -- unused
  loss           text,
  sweep_at       timestamptz, -- when the next periodic search is due
  older_release  boolean     NOT NULL DEFAULT false, -- a stream that saved no position may have followed
  backlog_from   pg_lsn, -- during a backlog, events recorded before it are finished
  backlog_system integer,
  tenants        integer[], -- hashes of a few tenants that have had events
  reserved_until timestamptz, -- the leader is connecting again, so no other term begins
  CHECK (loss IN ('UNDECODABLE', 'MISSED_ROWS', 'ACCEPTED'))
);

-- Each table or message prefix that is, or was, an outbox, and up to where its rows are accounted for.
-- Writer: internal/reconcile
-- Bound: One row for each outbox. That of a dropped table is deleted after 7 days.
-- Users: no
CREATE TABLE cdc_relay.outboxes (
  id           uuid        PRIMARY KEY DEFAULT gen_random_uuid(),
  source       text        NOT NULL, -- table:schema.name, or messages:prefix
  table_oid    oid         NOT NULL, -- 0 for messages
  name         text        NOT NULL, -- in the keys of the other tables; '' for the unnamed outbox
  system_id    integer     NOT NULL, -- of the object id, the transaction ids and the position
  is_new       boolean     NOT NULL DEFAULT false, -- it was added to existing slots, and its backlog is not settled
  horizon      bigint      NOT NULL DEFAULT 0, -- rows of earlier transactions are reconciled
  horizon_lsn  pg_lsn      NOT NULL DEFAULT '0/0', -- and so are earlier commits
  horizon_at   timestamptz NOT NULL DEFAULT now(),
  since_xid    bigint      NOT NULL DEFAULT 0, -- earlier rows may have been left unsent on purpose
  since_at     timestamptz, -- the same as a time; null for no limit
  rows_since   timestamptz, -- earlier rows have no record; null stands for horizon_at
  newest_stamp text, -- of the latest of those earlier rows, whatever its time zone
  unproven_at  timestamptz, -- a slot was ahead of its saved position, and no search has followed
  began_at     timestamptz NOT NULL DEFAULT now(), -- rows that were marked earlier were sent by something else
  began_xid    bigint      DEFAULT pg_snapshot_xmax(pg_current_snapshot())::text::bigint,
  id_prefixes  jsonb -- each prefix with the position of its start; [] until a relay has read the table
);
CREATE INDEX outboxes_name ON cdc_relay.outboxes (name);

-- Outbox rows that the stream lacks, in the order in which they are sent.
-- Writer: internal/reconcile
-- Bound: Deleted when the slot has confirmed the whole backlog.
-- Users: no
-- Refers to: slot_state
CREATE TABLE cdc_relay.backlog (
  seq       bigint      NOT NULL,
  outbox_id text        NOT NULL,
  settled   text[]      NOT NULL DEFAULT '{}', -- destinations that have settled it before
  xid       bigint, -- the row's transaction
  slot_name text        NOT NULL DEFAULT '', -- '' without shards
  outbox    text,
  lsn       pg_lsn, -- unused
  listed_at timestamptz NOT NULL DEFAULT statement_timestamp(), -- unused
  stamp     text,
  recorded  boolean, -- every delivery of the row's event has a record
  PRIMARY KEY (slot_name, seq)
);
CREATE INDEX backlog_outbox_id ON cdc_relay.backlog (outbox_id);

-- The number of shards, and a reshard in progress.
-- Writer: internal/store/sharding
-- Bound: At most one row.
-- Users: no
CREATE TABLE cdc_relay.shards (
  one             boolean     PRIMARY KEY DEFAULT true,
  number          integer     NOT NULL,
  becoming        integer, -- the target number; null if no reshard is in progress
  stops_until     timestamptz, -- relays pause so that none reads past the cutover; reshard renews it
  cut_lsn         pg_lsn, -- the cutover: later commits belong to the new shards
  last_cut_lsn    pg_lsn,
  last_cut_at     timestamptz,
  last_cut_system bigint,
  CHECK (becoming > 0),
  CHECK (number > 0),
  CHECK (one)
);
CREATE TRIGGER notify_relays AFTER INSERT OR UPDATE ON cdc_relay.shards FOR EACH ROW
  EXECUTE FUNCTION cdc_relay.notify_relays('shards');

-- The shards of each process, as of its last heartbeat.
-- Writer: internal/store/sharding
-- Bound: One row for each running process.
-- Users: no
-- Refers to: shards
CREATE TABLE cdc_relay.shard_holders (
  id      text        PRIMARY KEY,
  shards  integer[]   NOT NULL,
  seen_at timestamptz NOT NULL,
  leaving boolean     NOT NULL DEFAULT false -- the process is stopping
);

-- COMPAT: 0.9.0 would send each payload unconverted, so it can't begin a term while there are versions.
-- Its terms have a UUID.
CREATE FUNCTION cdc_relay.require_conversions() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF TG_RELID <> $name$cdc_relay.slot_state$name$::regclass THEN
    RAISE insufficient_privilege USING MESSAGE = format('require_conversions is not a trigger for %s', TG_RELID::regclass);
  END IF;
  IF EXISTS (SELECT FROM cdc_relay.payload_versions WHERE names <> '{}') THEN
    RAISE 'this release of cdc-relay can''t convert payloads, and the installation has payload_versions';
  END IF;
  RETURN NEW;
END $$;
REVOKE ALL ON FUNCTION cdc_relay.require_conversions() FROM PUBLIC;
CREATE TRIGGER require_conversions BEFORE UPDATE OF streamer ON cdc_relay.slot_state FOR EACH ROW
WHEN (NEW.streamer ~ ':[0-9a-f-]{36}/'
  AND split_part(NEW.streamer, '/', 1) <> split_part(coalesce(OLD.streamer, ''), '/', 1))
EXECUTE FUNCTION cdc_relay.require_conversions();
