ALTER TABLE {{.schema}}.delivery_targets
  ADD COLUMN payload_version text NOT NULL DEFAULT '',
  ADD COLUMN conversions bytea;

ALTER TABLE {{.schema}}.endpoint_profiles ADD COLUMN oauth_client_id text NOT NULL DEFAULT '';

CREATE TABLE {{.schema}}.payload_versions (
  is_only boolean PRIMARY KEY DEFAULT true CHECK (is_only),
  names   text[]  NOT NULL
);

-- 0.9.0 would send each payload unconverted, so it can't begin a term while there are versions. Its terms have a UUID.
CREATE FUNCTION {{.schema}}.require_conversions() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF TG_RELID <> $name${{.schema}}.slot_state$name$::regclass THEN
    RAISE insufficient_privilege USING MESSAGE = format('require_conversions is not a trigger for %s', TG_RELID::regclass);
  END IF;
  IF EXISTS (SELECT FROM {{.schema}}.payload_versions WHERE names <> '{}') THEN
    RAISE 'this release of cdc-relay can''t convert payloads, and the installation has payload_versions';
  END IF;
  RETURN NEW;
END $$;
REVOKE ALL ON FUNCTION {{.schema}}.require_conversions() FROM PUBLIC;
CREATE TRIGGER require_conversions BEFORE UPDATE OF streamer ON {{.schema}}.slot_state FOR EACH ROW
WHEN (NEW.streamer ~ ':[0-9a-f-]{36}/'
  AND split_part(NEW.streamer, '/', 1) <> split_part(coalesce(OLD.streamer, ''), '/', 1))
EXECUTE FUNCTION {{.schema}}.require_conversions();
