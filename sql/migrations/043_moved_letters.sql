-- The position that a letter had before a restore made the relay move it. Only that position shows whether the other
-- deliveries of its event were in flight.
ALTER TABLE {{.schema}}.dead_letters ADD COLUMN moved_from_lsn pg_lsn, ADD COLUMN moved_from_system integer;
