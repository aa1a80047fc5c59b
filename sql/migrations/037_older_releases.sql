-- Release 0.2.0 named the destination of a pause, a failure or a rotation without its id, and so may a user's SQL. Such
-- a row belongs to the dynamic destination that had the name when the row was written, or else to a static one. A
-- dynamic destination with the name of a static one is invalid, so the pause is then meant for the static one.
CREATE FUNCTION {{.schema}}.identify_row() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  NEW.destination_id := coalesce((SELECT d.id FROM {{.schema}}.destinations d
    WHERE d.id = {{.schema}}.recipient_of(NEW.name)
      AND (d.state <> 'INVALID' OR TG_TABLE_NAME <> 'paused_destinations')
      AND ({{.schema}}.destination_since(d.id) > (to_jsonb(NEW) ->> TG_ARGV[0])::timestamptz) IS NOT TRUE), '');
  RETURN NEW;
END $$;
CREATE TRIGGER identify BEFORE INSERT OR UPDATE ON {{.schema}}.paused_destinations FOR EACH ROW
  WHEN (NEW.destination_id IS NULL) EXECUTE FUNCTION {{.schema}}.identify_row('paused_at');
CREATE TRIGGER identify BEFORE INSERT OR UPDATE ON {{.schema}}.destination_failures FOR EACH ROW
  WHEN (NEW.destination_id IS NULL) EXECUTE FUNCTION {{.schema}}.identify_row('since');
CREATE TRIGGER identify BEFORE INSERT OR UPDATE ON {{.schema}}.destination_rotations FOR EACH ROW
  WHEN (NEW.destination_id IS NULL) EXECUTE FUNCTION {{.schema}}.identify_row();
UPDATE {{.schema}}.paused_destinations SET name = name WHERE destination_id IS NULL;
UPDATE {{.schema}}.destination_failures SET name = name WHERE destination_id IS NULL;
UPDATE {{.schema}}.destination_rotations SET name = name WHERE destination_id IS NULL;

-- Steps of a migration that need the config. The first relay that completes one deletes its row.
CREATE TABLE {{.schema}}.pending_migrations (name text PRIMARY KEY);
INSERT INTO {{.schema}}.pending_migrations
  SELECT 'adopt letters' WHERE EXISTS (SELECT FROM {{.schema}}.dead_letters WHERE xid IS NULL AND state <> 'DELIVERED');
