-- The role that the relay runs as, with the least privileges, if another role owns
-- the tables. These are the statements for the default names, with an inbox and
-- outbox.retention; for your config: cdc-relay init --print-sql --grant-to cdc_relay.
-- An inbox handler that is a SQL function wants EXECUTE on it and what it does besides.

CREATE ROLE cdc_relay LOGIN PASSWORD 'change me';

ALTER ROLE "cdc_relay" REPLICATION; -- on RDS and Aurora: GRANT rds_replication TO "cdc_relay";
GRANT USAGE ON SCHEMA "cdc_relay" TO "cdc_relay";
GRANT SELECT ON TABLE "cdc_relay"."schema_version" TO "cdc_relay";
GRANT SELECT, INSERT ON TABLE "cdc_relay"."session_key" TO "cdc_relay";
GRANT SELECT, INSERT ON TABLE "cdc_relay"."admissions" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE ON TABLE "cdc_relay"."audit" TO "cdc_relay";
GRANT SELECT, INSERT, DELETE ON TABLE "cdc_relay"."samples" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."instances" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."alerts" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."idempotency_keys" TO "cdc_relay";
GRANT SELECT, INSERT, DELETE ON TABLE "cdc_relay"."destination_changes" TO "cdc_relay";
GRANT SELECT, DELETE ON TABLE "cdc_relay"."partial_sealing" TO "cdc_relay";
GRANT SELECT, DELETE ON TABLE "cdc_relay"."pending_migrations" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE ON TABLE "cdc_relay"."systems" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE ON TABLE "cdc_relay"."replays" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE ON TABLE "cdc_relay"."retries" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE ON TABLE "cdc_relay"."trimmed" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE ON TABLE "cdc_relay"."shards" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE ON TABLE "cdc_relay"."payload_versions" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."messages" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."erasures" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."withdrawn_events" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."pause_ends" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."claims" TO "cdc_relay";
GRANT SELECT ON TABLE "cdc_relay"."lane_resets" TO "cdc_relay";
GRANT SELECT, INSERT, DELETE ON TABLE "cdc_relay"."clock" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."deliveries" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."backlog" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."replay_items" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."settled" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."skipped" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."outboxes" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."passed" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."destination_starts" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."deliveries_0" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."deliveries_1" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."deliveries_2" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."deliveries_3" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."deliveries_4" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."deliveries_5" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."delivery_targets" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."dead_letters" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."paused_destinations" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."checkpoints" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."slot_state" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."unmarked" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."shard_holders" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."destinations" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."destination_versions" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."destination_failures" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."destination_rotations" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."destination_statistics" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."destination_health" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."endpoint_profiles" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."paused_tenants" TO "cdc_relay";
GRANT SELECT, INSERT, DELETE ON TABLE "cdc_relay"."endpoint_tests" TO "cdc_relay";
GRANT SELECT, UPDATE ON TABLE "cdc_relay"."destination_gaps" TO "cdc_relay";
GRANT USAGE ON SCHEMA "public" TO "cdc_relay";
GRANT SELECT ON TABLE "public"."outbox_events" TO "cdc_relay";
GRANT UPDATE ("processed_at") ON TABLE "public"."outbox_events" TO "cdc_relay";
GRANT DELETE ON TABLE "public"."outbox_events" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "public"."webhook_inbox" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE ON TABLE "cdc_relay"."entity_states" TO "cdc_relay";
GRANT SELECT, INSERT, DELETE ON TABLE "cdc_relay"."inbox_variants" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE ON TABLE "cdc_relay"."tenant_states" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."inbox_tenants" TO "cdc_relay";
GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE "cdc_relay"."inbox_tenant_requests" TO "cdc_relay";
GRANT UPDATE (installation, next_installation) ON TABLE "cdc_relay".schema_version TO "cdc_relay";
GRANT EXECUTE ON FUNCTION "cdc_relay".empty_log(regclass) TO "cdc_relay";
GRANT EXECUTE ON FUNCTION "cdc_relay".cancel(anycompatible, text) TO "cdc_relay"; -- your application's role needs this to cancel events
