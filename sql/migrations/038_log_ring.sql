-- The delivery log rotates among six tables that inherit from deliveries. A relay empties one when all its rows have
-- expired. The rows of earlier releases stay in deliveries itself.
CREATE TABLE {{.schema}}.deliveries_0 (LIKE {{.schema}}.deliveries INCLUDING ALL);
CREATE TABLE {{.schema}}.deliveries_1 (LIKE {{.schema}}.deliveries INCLUDING ALL);
CREATE TABLE {{.schema}}.deliveries_2 (LIKE {{.schema}}.deliveries INCLUDING ALL);
CREATE TABLE {{.schema}}.deliveries_3 (LIKE {{.schema}}.deliveries INCLUDING ALL);
CREATE TABLE {{.schema}}.deliveries_4 (LIKE {{.schema}}.deliveries INCLUDING ALL);
CREATE TABLE {{.schema}}.deliveries_5 (LIKE {{.schema}}.deliveries INCLUDING ALL);

-- A summary of the first block range would be rewritten with each of the next 2,000 rows, at 3 kB of WAL each. Postgres
-- writes one whenever it builds the index of an empty table.
CREATE FUNCTION {{.schema}}.desummarize(segment regclass) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_catalog.brin_desummarize_range(i.indexrelid, 0) FROM pg_catalog.pg_index i
  JOIN pg_catalog.pg_class c ON c.oid = i.indexrelid JOIN pg_catalog.pg_am a ON a.oid = c.relam
  WHERE i.indrelid = segment AND a.amname = 'brin';
END $$;

DO $$ DECLARE
  log regclass := $name${{.schema}}.deliveries$name$;
  segment regclass;
BEGIN
  FOR n IN 0..5 LOOP
    segment := $name${{.schema}}.deliveries_$name$ || n;
    EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', segment);
    PERFORM {{.schema}}.desummarize(segment);
    -- If the log's owner has partitioned it, relays go on writing to those partitions.
    IF (SELECT relkind = 'r' FROM pg_class WHERE oid = log) THEN
      EXECUTE format('ALTER TABLE %s INHERIT %s', segment, log);
    END IF;
  END LOOP;
END $$;

-- Empties a table of the delivery log for a role that doesn't own it. The caller must have locked the table. That needs
-- the privilege to change its rows, and it means that the function never waits.
CREATE FUNCTION {{.schema}}.empty_log(segment regclass) RETURNS void
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  log regclass := $name${{.schema}}.deliveries$name$;
BEGIN
  IF segment <> log AND NOT EXISTS (SELECT FROM pg_inherits WHERE inhrelid = segment AND inhparent = log)
    OR NOT EXISTS (SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND relation = segment AND granted
      AND mode = 'AccessExclusiveLock') THEN
    RAISE insufficient_privilege USING MESSAGE = format('%s is not a locked table of the delivery log', segment);
  END IF;
  EXECUTE 'TRUNCATE ONLY ' || segment;
  PERFORM {{.schema}}.desummarize(segment);
END $$;
REVOKE ALL ON FUNCTION {{.schema}}.empty_log(regclass) FROM PUBLIC;
