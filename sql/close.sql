-- A Data API serves tables to the public, as roles that default privileges may give all rights. Close the tables that
-- this transaction has created to these roles. Without such roles, nothing changes.
DO $close$ DECLARE
  roles oid[] := ARRAY(SELECT oid FROM pg_roles WHERE rolname IN ({{.roles}}));
  revoke_all text := 'REVOKE ALL ON %s FROM PUBLIC, ' || array_to_string(roles::regrole[], ', ');
  created record;
  part text;
BEGIN
  -- Unlike its row in pg_class, a table's dependency on its schema keeps the id of the creating transaction.
  FOR created IN SELECT c.oid, c.relname, c.relnamespace FROM unnest(ARRAY[
      {{.tables}}]) name
    JOIN pg_class c ON c.oid = to_regclass(name)
    JOIN pg_depend d ON (d.classid, d.objid, d.refclassid) = (c.tableoid, c.oid, 'pg_namespace'::regclass)
    WHERE roles <> '{}' AND d.xmin IN (SELECT transactionid FROM pg_locks WHERE pid = pg_backend_pid())
  LOOP
    FOR part IN SELECT created.oid::regclass::text
      UNION ALL SELECT 'SEQUENCE ' || s.oid::regclass FROM pg_depend d JOIN pg_class s ON s.oid = d.objid
        WHERE (d.classid, d.refclassid, d.refobjid) = (s.tableoid, s.tableoid, created.oid) AND s.relkind = 'S'
      -- USAGE on its schema is enough to call emit. So a first installation in a schema such as public closes it, too.
      UNION ALL SELECT 'FUNCTION ' || p.oid::regprocedure FROM pg_proc p
        WHERE created.relname = 'schema_version' AND p.pronamespace = created.relnamespace AND p.proname = 'emit'
          AND p.xmin IN (SELECT transactionid FROM pg_locks WHERE pid = pg_backend_pid())
          AND EXISTS (SELECT FROM unnest(roles) r WHERE has_schema_privilege(r, p.pronamespace, 'USAGE'))
      UNION ALL SELECT 'FUNCTION ' || p.oid::regprocedure FROM pg_proc p
        WHERE (created.relname, p.proname) IN (('withdrawn_events', 'cancel'), ('deliveries_0', 'empty_log'))
          AND p.pronamespace = created.relnamespace AND p.xmin IN (SELECT transactionid FROM pg_locks WHERE pid = pg_backend_pid())
    LOOP
      EXECUTE format(revoke_all, part);
    END LOOP;
  END LOOP;
END $close$;
