-- The name of the installation that the database belongs to; null for none. Every role that uses the relay's tables
-- can read this one.
ALTER TABLE {{.schema}}.schema_version ADD COLUMN installation text;

-- A relay writes changes when it corrects the history of a destination. These roles could write that history before.
DO $$ DECLARE
  relay regrole;
BEGIN
  FOR relay IN SELECT a.grantee FROM pg_class c, aclexplode(c.relacl) a
    WHERE c.oid = $name${{.schema}}.destination_versions$name$::regclass AND a.privilege_type = 'INSERT'
      AND a.grantee NOT IN (0, c.relowner)
  LOOP
    EXECUTE $grant$GRANT INSERT ON {{.schema}}.destination_changes TO $grant$ || relay;
  END LOOP;
END $$;

-- A test suite truncates all tables. That is allowed if there is no destination, or if their history is truncated too:
-- TRUNCATE locks all its tables before it fires a trigger. A running relay gets the removals from its stream.
CREATE OR REPLACE FUNCTION {{.schema}}.note_destination() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF coalesce(pg_partition_root(TG_RELID), TG_RELID) <> $name${{.schema}}.destinations$name$::regclass THEN
    RAISE insufficient_privilege USING MESSAGE = format('note_destination is not a trigger for %s', TG_RELID::regclass);
  END IF;
  IF current_setting('session_replication_role') = 'replica' THEN
    IF EXISTS (SELECT FROM pg_stat_subscription s JOIN pg_subscription_rel r ON r.srsubid = s.subid
        JOIN pg_class c ON c.oid = r.srrelid JOIN pg_namespace n ON n.oid = c.relnamespace
        WHERE s.pid = pg_backend_pid() AND n.nspname = TG_TABLE_SCHEMA AND c.relname = 'destination_changes') THEN
      RETURN NULL;
    END IF;
  END IF;
  IF TG_OP = 'TRUNCATE' THEN
    INSERT INTO {{.schema}}.destination_changes (name) SELECT name FROM {{.schema}}.destinations;
    IF FOUND AND NOT EXISTS (SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND mode = 'AccessExclusiveLock'
        AND relation = $name${{.schema}}.destination_versions$name$::regclass) THEN
      RAISE EXCEPTION 'destinations are removed by DELETE: TRUNCATE would leave no trace of their names'
        USING HINT = 'In a test suite, truncate all tables of the schema in one statement.';
    END IF;
    RETURN NULL;
  END IF;
  IF TG_OP = 'DELETE' OR TG_OP = 'UPDATE' AND OLD.name <> NEW.name THEN
    INSERT INTO {{.schema}}.destination_changes (name) VALUES (OLD.name);
  END IF;
  IF TG_OP <> 'DELETE' THEN
    INSERT INTO {{.schema}}.destination_changes (name, definition) VALUES (NEW.name, to_jsonb(NEW));
  END IF;
  RETURN NULL;
END $$;
