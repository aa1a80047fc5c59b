-- At a destination that tenants share, a claim finds each tenant's due letters, however many of another are older.
ALTER TABLE {{.schema}}.dead_letters ADD COLUMN turn integer;
CREATE INDEX dead_letters_turn ON {{.schema}}.dead_letters
  ((coalesce(nullif(destination_id, ''), destination)), turn, next_attempt_at)
  WHERE state = 'SCHEDULED' AND next_attempt_at IS NOT NULL AND turn IS NOT NULL;

-- Hashes of a few tenants. A new leader then knows that another tenant's events may follow an import.
ALTER TABLE {{.schema}}.slot_state ADD COLUMN tenants integer[];
