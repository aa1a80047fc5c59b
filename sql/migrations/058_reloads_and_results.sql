-- cdc-relay reload asks each process to read its file again.
ALTER TABLE {{.schema}}.instances ADD COLUMN reload_requested_at timestamptz;

-- A finished retry keeps its result, also when its letters are retried again, discarded or deleted.
ALTER TABLE {{.schema}}.retries ADD COLUMN result jsonb;
CREATE INDEX retries_open ON {{.schema}}.retries (id) WHERE result IS NULL;

-- Events that were dead or quarantined before the upgrade open no critical alert.
ALTER TABLE {{.schema}}.schema_version ADD COLUMN critical_since timestamptz DEFAULT now();

-- The shops or accounts of a partner with `tenant_secrets`. Each sends to /webhooks/{partner}/{tenant}.
CREATE TABLE {{.schema}}.inbox_tenants (
  partner           text        NOT NULL,
  tenant            text        NOT NULL, -- a segment of a path, without spaces around it
  secrets           text[]      NOT NULL, -- each is accepted; plain, or encrypted by the relay
  old_secrets       text[]      NOT NULL DEFAULT '{}', -- those before `inbox tenant rotate`
  old_secrets_until timestamptz, -- until when they are accepted too
  created_at        timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (partner, tenant),
  CONSTRAINT tenant_is_a_segment_of_a_path
    CHECK (octet_length(tenant) <= 255 AND tenant !~ '^\.*$|^ | $|[/\x01-\x1f\x7f]'),
  CONSTRAINT no_secret_is_empty
    CHECK (array_position(secrets, NULL) IS NULL AND '' <> ALL (secrets) AND array_position(old_secrets, NULL) IS NULL)
);
ALTER TABLE {{.schema}}.inbox_tenants ALTER secrets SET STATISTICS 0, ALTER old_secrets SET STATISTICS 0;

-- An application that writes `secrets` has said which are valid, so that ends a rotation.
CREATE FUNCTION {{.schema}}.end_rotation() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.old_secrets := '{}';
  NEW.old_secrets_until := NULL;
  RETURN NEW;
END $$;
CREATE TRIGGER end_rotation BEFORE UPDATE ON {{.schema}}.inbox_tenants FOR EACH ROW
  WHEN (OLD.secrets <> NEW.secrets AND OLD.old_secrets = NEW.old_secrets
    AND OLD.old_secrets_until = NEW.old_secrets_until) EXECUTE FUNCTION {{.schema}}.end_rotation();

-- When each tenant's last request was accepted, and when one was refused. They are a few seconds behind.
CREATE TABLE {{.schema}}.inbox_tenant_requests (
  partner     text NOT NULL,
  tenant      text NOT NULL,
  accepted_at timestamptz,
  refused_at  timestamptz,
  PRIMARY KEY (partner, tenant),
  FOREIGN KEY (partner, tenant) REFERENCES {{.schema}}.inbox_tenants ON UPDATE CASCADE ON DELETE CASCADE
);
