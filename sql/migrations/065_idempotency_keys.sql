CREATE TABLE {{.schema}}.idempotency_keys (
  id          bytea       PRIMARY KEY,
  fingerprint bytea       NOT NULL,
  run         text,
  expires_at  timestamptz NOT NULL,
  answer      bytea
);
-- ANALYZE would copy answers to pg_stats, where they outlast an erasure.
ALTER TABLE {{.schema}}.idempotency_keys ALTER answer SET STATISTICS 0;
