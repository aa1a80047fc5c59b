-- The portal lists the endpoints of a tenant, and the deliveries of an endpoint in commit order. Deliveries to
-- static destinations are not in these indexes.
CREATE INDEX destinations_tenant ON {{.schema}}.destinations USING hash (tenant);
CREATE INDEX deliveries_endpoint ON {{.schema}}.deliveries (destination_id, system_id, commit_lsn, tx_index)
  WHERE destination_id <> '';
CREATE INDEX dead_letters_endpoint ON {{.schema}}.dead_letters (destination_id, system_id, commit_lsn, tx_index)
  WHERE destination_id <> '';

-- Whether the event endpoint.failing was sent.
ALTER TABLE {{.schema}}.destination_failures ADD COLUMN warned boolean NOT NULL DEFAULT false;
