-- An entry of the delivery log says what was sent, and where to. These columns are null in the entries that exist.
ALTER TABLE {{.schema}}.deliveries
  ADD COLUMN target_id bigint,
  ADD COLUMN duration_ms real,
  ADD COLUMN body_sha256 bytea,
  ADD COLUMN event_type text,
  ADD COLUMN aggregate_type text,
  ADD COLUMN aggregate_id text,
  ADD COLUMN tenant text,
  ADD COLUMN earlier_statuses smallint[],
  ADD COLUMN response bytea;
-- ANALYZE would copy responses to pg_stats, where they outlast an erasure.
ALTER TABLE {{.schema}}.deliveries ALTER response SET STATISTICS 0, ALTER body_sha256 SET STATISTICS 0;

-- A B-tree would write about 100 bytes of WAL for each entry, and this index writes 3.
DO $$ DECLARE
  log regclass := $name${{.schema}}.deliveries$name$;
  part record;
BEGIN
  -- If the log's owner has partitioned it, the partitions get the index of their table.
  FOR part IN SELECT c.oid::regclass AS name, c.relname FROM pg_class c
    WHERE c.oid = log OR NOT c.relispartition AND c.oid IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = log)
  LOOP
    EXECUTE format('CREATE INDEX %I ON %s USING brin (
        tenant text_bloom_ops (n_distinct_per_range = 700, false_positive_rate = 0.01),
        aggregate_id text_bloom_ops (n_distinct_per_range = 700, false_positive_rate = 0.01))
      WITH (pages_per_range = 16, autosummarize = on)', part.relname || '_owner', part.name);
    IF pg_relation_size(part.name) < 16 * current_setting('block_size')::bigint AND part.name <> log THEN
      PERFORM {{.schema}}.desummarize(part.name);
    END IF;
  END LOOP;
END $$;

CREATE TABLE {{.schema}}.delivery_targets (
  id               bigint      PRIMARY KEY,
  address          text        NOT NULL,
  body             text        NOT NULL,
  is_batch         boolean     NOT NULL,
  source           text        NOT NULL,
  transform        text        NOT NULL,
  transform_sha256 text        NOT NULL,
  used_at          timestamptz NOT NULL DEFAULT now()
);
