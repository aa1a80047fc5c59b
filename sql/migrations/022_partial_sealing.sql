-- Release 0.2.0 can't decrypt the URLs of dynamic destinations, or most of their headers. While this table has its
-- row, only what that release can read is encrypted. An upgraded installation gets the row, and
-- `cdc-relay destination seal` deletes it.
CREATE TABLE {{.schema}}.partial_sealing (
  one boolean PRIMARY KEY DEFAULT true CHECK (one)
);

INSERT INTO {{.schema}}.partial_sealing SELECT true WHERE EXISTS (SELECT FROM {{.schema}}.slot_state);
