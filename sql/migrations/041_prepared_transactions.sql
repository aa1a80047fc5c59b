-- A transaction that has notified can't be prepared. So if the server allows prepared transactions, only the sessions
-- of cdc-relay notify. Relays find the changes of other sessions within ten seconds.
CREATE OR REPLACE FUNCTION {{.schema}}.notify_relays() RETURNS trigger
  LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF current_setting('max_prepared_transactions') = '0' OR current_setting('cdc_relay.own_session', true) = 'on' THEN
    PERFORM pg_notify('cdc_relay', TG_TABLE_SCHEMA || '.' || TG_ARGV[0]);
  END IF;
  RETURN NULL;
END $$;
