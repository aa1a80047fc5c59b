-- The name in actor is that of a token, or comes from the company's proxy. Otherwise the caller has stated it.
ALTER TABLE {{.schema}}.audit ADD COLUMN verified boolean NOT NULL DEFAULT false;
