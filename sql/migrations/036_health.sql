-- Failures that count against a destination, and the times that end them.
ALTER TABLE {{.schema}}.destination_health
  ADD COLUMN unsuccessful_since timestamptz, -- the first such failure after succeeded_at
  ADD COLUMN cut_off_at         timestamptz, -- the relay could not reach its own proxy or resolver
  ADD COLUMN cut_off_by         text,        -- which of these
  ADD COLUMN changed_at         timestamptz, -- the row of the destination was changed, or disabled by the relay
  ADD COLUMN resumed_at         timestamptz; -- an operator has ended a pause

INSERT INTO {{.schema}}.destination_health (recipient, resumed_at)
  SELECT d.id, max(a.at) FROM {{.schema}}.audit a JOIN {{.schema}}.destinations d ON d.name = a.subject
  WHERE a.action = 'destination.resume' AND a.actor NOT LIKE 'portal %' GROUP BY d.id
  ON CONFLICT (recipient) DO UPDATE SET resumed_at = excluded.resumed_at;
