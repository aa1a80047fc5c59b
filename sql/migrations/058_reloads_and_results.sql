-- cdc-relay reload asks each process to read its file again.
ALTER TABLE {{.schema}}.instances ADD COLUMN reload_requested_at timestamptz;

-- A finished retry keeps its result, also when its letters are retried again, discarded or deleted.
ALTER TABLE {{.schema}}.retries ADD COLUMN result jsonb;
CREATE INDEX retries_open ON {{.schema}}.retries (id) WHERE result IS NULL;

-- Events that were dead or quarantined before the upgrade open no critical alert.
ALTER TABLE {{.schema}}.schema_version ADD COLUMN critical_since timestamptz DEFAULT now();
