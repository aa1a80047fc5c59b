-- New tables and functions get the owner of schema_version, whichever role has created them. A role that could read
-- every table, as for a backup, can read the new ones.
DO $privileges$ DECLARE
  existed oid[] := current_setting('cdc_relay.existing_objects');
  old_tables oid[] := ARRAY(SELECT oid FROM pg_class WHERE oid = ANY (existed));
  api_roles oid[] := ARRAY(SELECT oid FROM pg_roles WHERE rolname IN ({roles}));
  heir regrole := (SELECT owner FROM ({objects}) o WHERE oid = ANY (existed)
    ORDER BY name <> 'schema_version', oid LIMIT 1);
  new_tables oid[] := '{}';
  created record;
  reader regrole;
  unreadable text;
  grants text[] := '{}';
BEGIN
  FOR created IN SELECT * FROM ({objects}) o WHERE oid <> ALL (existed) LOOP
    IF created.kind = 'TABLE' THEN
      new_tables := new_tables || created.oid;
    END IF;
    IF created.owner <> heir AND (current_setting('is_superuser')::boolean
        OR pg_has_role(heir, 'USAGE') AND has_schema_privilege(heir, {schema name}, 'CREATE')) THEN
      EXECUTE format('ALTER %s %s OWNER TO %s', created.kind, created.identifier, heir);
    END IF;
  END LOOP;
  -- pg_dump also reads the sequences of a table.
  new_tables := new_tables || ARRAY(SELECT s.oid FROM pg_depend d JOIN pg_class s ON s.oid = d.objid
    WHERE (d.classid, d.refclassid) = (s.tableoid, s.tableoid) AND d.refobjid = ANY (new_tables) AND s.relkind = 'S');

  -- What a role reads as part of the public doesn't count. Groups come before their members, which then need no grant.
  FOR reader IN SELECT r.oid FROM pg_roles r
    WHERE {with readers} AND old_tables <> '{}' AND new_tables <> '{}'
      AND NOT EXISTS (SELECT FROM unnest(api_roles) api WHERE pg_has_role(api, r.oid, 'USAGE'))
      AND NOT EXISTS (SELECT FROM pg_class c WHERE c.oid = ANY (old_tables) AND (c.relrowsecurity AND NOT r.rolbypassrls
        OR NOT EXISTS (SELECT FROM aclexplode(c.relacl) a WHERE a.privilege_type = 'SELECT'
          AND a.grantee <> ALL (api_roles) AND pg_has_role(r.oid, nullif(a.grantee, 0), 'USAGE'))))
    ORDER BY (SELECT count(*) FROM pg_roles g WHERE pg_has_role(r.oid, g.oid, 'USAGE')), r.rolname
  LOOP
    unreadable := (SELECT string_agg(t::regclass::text, ', ' ORDER BY t) FROM unnest(new_tables) t
      WHERE NOT has_table_privilege(reader, t, 'SELECT'));
    CONTINUE WHEN unreadable IS NULL;
    grants := grants || format('GRANT SELECT ON %s TO %s', unreadable, reader);
    EXECUTE grants[cardinality(grants)];
    RAISE NOTICE '%', grants[cardinality(grants)];
  END LOOP;
  PERFORM set_config('cdc_relay.grants', grants::text, true);
END $privileges$;
