-- If a queue refuses a type that it has accepted before, the refusal may be an outage.
ALTER TABLE {{.schema}}.destination_health ADD COLUMN event_types text[];
