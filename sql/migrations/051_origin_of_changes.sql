-- The server and the table in which a change was made. A restore or a subscription copies the value, so it shows that
-- the change's transaction id and snapshot are of another database.
ALTER TABLE {{.schema}}.destination_changes ADD COLUMN origin text;
ALTER TABLE {{.schema}}.destination_changes ALTER origin SET DEFAULT
  concat((pg_control_system()).system_identifier, '/', $name${{.schema}}.destination_changes$name$::regclass::oid);

-- An existing change was copied if its row is older than the transaction that it names, or older than a primary key,
-- which a restore creates last.
UPDATE {{.schema}}.destination_changes c SET origin = DEFAULT
  WHERE ((c.xmin::text::bigint - c.xid) & 2147483648) = 0 AND age(c.xmin) <= (SELECT min(age(k.xmin)) FROM pg_constraint k
    WHERE k.conrelid = $name${{.schema}}.systems$name$::regclass AND k.contype = 'p');
