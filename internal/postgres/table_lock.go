package postgres

// LimitBlocking has the server end a transaction that blocks the application, if its client is not heard for 5 s. The
// statement belongs before the lock.
const LimitBlocking = `SET LOCAL idle_in_transaction_session_timeout = '5s'; `

// lockPolitely locks some tables, however long that takes, without keeping others waiting meanwhile.
//
// Every later request for a table queues behind a waiting one. So the block waits only briefly, and then pauses for
// four times as long. The waits grow, because autovacuum yields only after a second.
//
// The block waits only for the first table. If another is busy, it releases all and starts again with that one, so it
// can't deadlock with a session that uses the tables in any order. The session's lock_timeout limits the whole.
const lockPolitely = `DO $lock$ DECLARE
  tables regclass[] := ARRAY({tables});
  wanted regclass;
  timeout interval := current_setting('lock_timeout');
  wait interval := '300 ms';
BEGIN LOOP BEGIN
  PERFORM set_config('lock_timeout', (1000 * extract(epoch FROM wait))::integer::text, true);
  FOREACH wanted IN ARRAY tables LOOP
    EXECUTE 'LOCK TABLE ' || wanted || ' IN {mode} MODE';
    SET LOCAL lock_timeout = '50ms';
  END LOOP;
  PERFORM set_config('lock_timeout', (1000 * extract(epoch FROM timeout))::integer::text, true);
  RETURN;
EXCEPTION WHEN lock_not_available THEN
  IF timeout > '0' AND clock_timestamp() > statement_timestamp() + timeout THEN RAISE; END IF;
  IF wanted = tables[1] THEN
    PERFORM pg_sleep_for(least(4 * wait, '10 s'));
    wait := least(1.2 * wait, '5 s');
  END IF;
  tables := wanted || array_remove(tables, wanted);
END; END LOOP; END $lock$;`

// LockSQL returns a statement that locks the tables whose oids a query selects, in a mode such as ACCESS EXCLUSIVE. It
// is for locks that other sessions would queue behind.
func LockSQL(tables, mode string) string {
	return Expand("", lockPolitely, "{tables}", tables, "{mode}", mode)
}
