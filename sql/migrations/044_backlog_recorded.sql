-- Every delivery of the row's event has a record. Until then, a delivered dead letter must not mark the row.
ALTER TABLE {{.schema}}.backlog ADD COLUMN recorded boolean;
