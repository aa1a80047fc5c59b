-- Requests that had the id of a stored event, but another body or query. A foreign key would make them wait for the
-- event's handler. The row with the digest 'original' has an event's own request, from before its first correction.
-- Writer: inbox
-- Bound: Ten for each event, besides its original, and deleted with it.
-- Users: no
DO $variants$ DECLARE
  states pg_class := (SELECT c FROM pg_class c WHERE oid = {{.states}}::regclass);
  inbox pg_class := (SELECT c FROM pg_class c WHERE oid = {{.inbox}}::regclass);
  variants text := states.relnamespace::regnamespace || '.inbox_variants';
  allowed record;
BEGIN
  IF to_regclass(variants) IS NOT NULL THEN
    RETURN;
  END IF;
  CREATE TABLE {{.schema}}.inbox_variants (
    inbox       REGCLASS    NOT NULL,
    event_id    UUID        NOT NULL, -- the id of the row in that inbox
    digest      BYTEA       NOT NULL, -- of body and query
    received_at TIMESTAMPTZ NOT NULL DEFAULT now(),
    payload     JSON        NOT NULL,
    body        BYTEA       NOT NULL,
    headers     JSONB       NOT NULL,
    PRIMARY KEY (event_id, digest)
  );
  -- Samples in pg_stats would outlast an erasure.
  ALTER TABLE {{.schema}}.inbox_variants
    ALTER payload SET STATISTICS 0, ALTER body SET STATISTICS 0, ALTER headers SET STATISTICS 0;

  -- At an upgrade, the roles that use entity_states get the privileges that they have on all rows of the inbox.
  FOR allowed IN SELECT r.rolname, privilege FROM pg_roles r, unnest('{SELECT,INSERT,DELETE}'::text[]) privilege
    WHERE r.oid IN (SELECT grantee FROM aclexplode(states.relacl) UNION SELECT states.relowner)
      AND has_table_privilege(r.oid, inbox.oid, privilege) AND (r.rolbypassrls OR NOT inbox.relrowsecurity)
  LOOP
    EXECUTE format('GRANT %s ON %s TO %I', allowed.privilege, variants, allowed.rolname);
  END LOOP;
  BEGIN
    EXECUTE format('ALTER TABLE %s OWNER TO %s', variants, states.relowner::regrole);
  EXCEPTION WHEN insufficient_privilege THEN NULL; -- That role has its privileges from above.
  END;
END $variants$;
