-- Since schema 18, relays find parked events by dead_letters_recipient_due and dead_letters_recipient_lane. The indexes
-- by name only added WAL to each parked event.
DROP INDEX IF EXISTS {{.schema}}.dead_letters_due, {{.schema}}.dead_letters_lane;
