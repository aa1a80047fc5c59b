-- The portal

-- What a customer or an operator has entered besides the destination's own columns.
-- Writer: internal/store/destination, and the function forget_endpoint
-- Bound: Deleted with the destination.
-- Users: no
-- Refers to: destinations
CREATE TABLE cdc_relay.endpoint_profiles (
  destination_id text   PRIMARY KEY,
  description    text   NOT NULL,
  header_names   text[] NOT NULL, -- the customer's own among settings -> 'headers'
  filter         jsonb,           -- the conditions from which the portal has written the row's expression
  oauth_client_id text  NOT NULL DEFAULT '' -- of the customer's own credentials in settings -> 'auth'
);

-- A customer's test events.
-- Writer: internal/web/portal/account, and the function forget_endpoint
-- Bound: The last 20 of each destination.
-- Users: no
-- Refers to: destinations
CREATE TABLE cdc_relay.endpoint_tests (
  id             bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
  destination_id text   NOT NULL,
  result         json   NOT NULL,
  PRIMARY KEY (destination_id, id)
);

-- Runs at the commit, because a row that is deleted and inserted again keeps its id.
CREATE FUNCTION cdc_relay.forget_endpoint() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF coalesce(pg_partition_root(TG_RELID), TG_RELID) <> $name$cdc_relay.destinations$name$::regclass THEN
    RAISE insufficient_privilege USING MESSAGE = format('forget_endpoint is not a trigger for %s', TG_RELID::regclass);
  END IF;
  IF NOT EXISTS (SELECT FROM cdc_relay.destinations WHERE id = OLD.id) THEN
    DELETE FROM cdc_relay.endpoint_profiles WHERE destination_id = OLD.id;
    DELETE FROM cdc_relay.endpoint_tests WHERE destination_id = OLD.id;
    DELETE FROM cdc_relay.destination_gaps WHERE destination_id = OLD.id;
  END IF;
  RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER forget_deleted AFTER DELETE ON cdc_relay.destinations INITIALLY DEFERRED
  FOR EACH ROW EXECUTE FUNCTION cdc_relay.forget_endpoint();
CREATE CONSTRAINT TRIGGER forget_moved AFTER UPDATE ON cdc_relay.destinations INITIALLY DEFERRED
  FOR EACH ROW WHEN (OLD.id <> NEW.id) EXECUTE FUNCTION cdc_relay.forget_endpoint();
