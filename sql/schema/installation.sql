-- The installation

-- The number of the last migration, and the name of the installation.
-- Writer: internal/provision
-- Bound: One row.
-- Users: no
CREATE TABLE cdc_relay.schema_version (
  version           integer NOT NULL, -- init also makes it the default, which a dump without rows keeps
  installation      text,
  critical_since    timestamptz DEFAULT now(), -- earlier dead letters and quarantines open no critical alert
  next_installation text -- it replaces installation when each running process has it
);
ALTER TABLE cdc_relay.schema_version REPLICA IDENTITY FULL;

-- What a process has been started with. An unsafe state of the database refuses only the start of anything else.
-- Writer: internal/provision
-- Bound: One row for each outbox or pattern that a config has named, and a few more; never deleted.
-- Users: no
CREATE TABLE cdc_relay.admissions (
  source      text        PRIMARY KEY, -- table:schema.name, messages:prefix, tables or destinations
  admitted_at timestamptz NOT NULL DEFAULT now()
);

-- The names of payload_versions, the oldest first. A config may not remove one on which something relies.
-- Writer: internal/provision
-- Bound: One row.
-- Users: no
CREATE TABLE cdc_relay.payload_versions (
  is_only boolean PRIMARY KEY DEFAULT true CHECK (is_only),
  names   text[]  NOT NULL
);

-- Steps of a migration that need the config.
-- Writer: internal/store/deadletter
-- Bound: The relay that completes a step deletes its row.
-- Users: no
CREATE TABLE cdc_relay.pending_migrations (
  name text PRIMARY KEY
);

-- The servers on which the database has run. An LSN means nothing on another one.
-- Writer: internal/store/systems
-- Bound: One row for each restore, move or promotion; never deleted.
-- Users: no
CREATE TABLE cdc_relay.systems (
  id                integer     GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  system_identifier text        NOT NULL,
  timeline          bigint      NOT NULL,
  first_seen_at     timestamptz NOT NULL DEFAULT now(),
  UNIQUE (system_identifier, timeline)
);

-- Wakes the relays. The payload is the schema and a topic. A transaction that has notified can't be prepared, so on a
-- server with prepared transactions only the relay's own sessions notify.
CREATE FUNCTION cdc_relay.notify_relays() RETURNS trigger
  LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF current_setting('max_prepared_transactions') = '0' OR current_setting('cdc_relay.own_session', true) = 'on' THEN
    PERFORM pg_notify('cdc_relay', TG_TABLE_SCHEMA || '.' || TG_ARGV[0]);
  END IF;
  RETURN NULL;
END $$;

-- For applications: writes an event to the WAL, and returns its id. Postgres prefers text to anycompatible, so only
-- calls with deliver_at reach the second function. The privilege on the first applies to both.
CREATE FUNCTION cdc_relay.emit(event_type text, payload json, aggregate_type text DEFAULT NULL,
  aggregate_id text DEFAULT NULL,
  id text DEFAULT gen_random_uuid()::text, headers json DEFAULT NULL, prefix text DEFAULT 'outbox',
    tenant text DEFAULT NULL)
RETURNS text LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM pg_logical_emit_message(true, prefix, concat('{"id": ', to_json(id),
    ', "event_type": ', coalesce(to_json(event_type)::text, 'null'),
    ', "aggregate_type": ', coalesce(to_json(aggregate_type)::text, 'null'),
      ', "aggregate_id": ', coalesce(to_json(aggregate_id)::text, 'null'),
    ', "tenant": ', coalesce(to_json(tenant)::text, 'null'), ', "headers": ', coalesce(headers::text, 'null'),
      ', "payload": ', coalesce(payload::text, 'null'), '}'));
  RETURN id;
END $$;

CREATE FUNCTION cdc_relay.emit(event_type anycompatible, payload json, aggregate_type text DEFAULT NULL,
  aggregate_id text DEFAULT NULL, id text DEFAULT gen_random_uuid()::text, headers json DEFAULT NULL,
  prefix text DEFAULT 'outbox', tenant text DEFAULT NULL, deliver_at timestamptz DEFAULT NULL)
RETURNS text LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF deliver_at IS NULL OR deliver_at <= clock_timestamp() THEN
    RETURN cdc_relay.emit(event_type::text, payload, aggregate_type, aggregate_id, id, headers, prefix, tenant);
  END IF;
  IF NOT has_function_privilege($name$cdc_relay.emit(text, json, text, text, text, json, text, text)$name$,
    'EXECUTE') THEN
    RAISE insufficient_privilege USING MESSAGE = 'permission denied for function emit';
  END IF;
  PERFORM pg_logical_emit_message(true, prefix, json_build_object('id', id, 'event_type', event_type::text,
    'aggregate_type', aggregate_type, 'aggregate_id', aggregate_id, 'tenant', tenant, 'headers', headers,
    'deliver_at', deliver_at, 'delayed_payload', payload)::text);
  RETURN id;
END $$;
