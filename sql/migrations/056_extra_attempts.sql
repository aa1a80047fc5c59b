-- A retry makes a parked event due, and keeps the time that its schedule has given it. An attempt before that time is
-- an extra one.
ALTER TABLE {{.schema}}.dead_letters ADD COLUMN scheduled_at timestamptz;

-- Other processes leave the events of these partners to this one, unless they have the partners too.
ALTER TABLE {{.schema}}.instances ADD COLUMN partners text[];
