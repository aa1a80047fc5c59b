-- These triggers only let releases up to 0.4.0 run beside a later one. Their functions stay, because release 0.5.0
-- doesn't start without them.
DROP TRIGGER IF EXISTS note_claim ON {{.schema}}.dead_letters;
DROP TRIGGER IF EXISTS refuse_replay ON {{.schema}}.replays;
CREATE OR REPLACE FUNCTION {{.schema}}.note_claim() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$;
CREATE OR REPLACE FUNCTION {{.schema}}.refuse_replay() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$;
