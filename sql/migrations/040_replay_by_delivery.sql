-- A replay can select by the time of the delivery.
ALTER TABLE {{.schema}}.replays ADD COLUMN delivered_since timestamptz, ADD COLUMN delivered_until timestamptz,
  ADD COLUMN starts integer NOT NULL DEFAULT 0;

-- Release 0.4.0 would ignore these times, and send more events. It doesn't count its starts, so it can't start the job.
CREATE FUNCTION {{.schema}}.refuse_replay() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RAISE 'replay % selects by the time of delivery, which needs release 0.5.0; upgrade, or cancel the replay', NEW.id;
END $$;
CREATE TRIGGER refuse_replay BEFORE UPDATE OF state ON {{.schema}}.replays FOR EACH ROW
  WHEN (NEW.state = 'RUNNING' AND NEW.starts = OLD.starts AND num_nonnulls(NEW.delivered_since, NEW.delivered_until) > 0)
  EXECUTE FUNCTION {{.schema}}.refuse_replay();
