package postgres

import (
	"context"
	"strconv"
	"strings"
	"time"
)

const (
	// idleLimit is how long the server keeps a transaction or a lock of a relay that it doesn't hear. The relay may have
	// died or frozen behind a load balancer that keeps its connections open.
	idleLimit = 30 * time.Second
	// snapshotLimit replaces it while a replication connection exports the snapshot of a new slot.
	snapshotLimit = 30 * time.Minute
)

func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// setting is a setting that every session gets.
type setting struct{ name, value string }

// settings returns all settings that the relay changes. It keeps those that the user's own functions and triggers
// depend on, such as search_path.
//
// https://www.postgresql.org/docs/current/runtime-config-client.html
func (s session) settings() []setting {
	// Other values stay: the database's owners decide whether a commit waits for standbys.
	durable := s.synchronousCommit
	if durable == "off" {
		durable = "on"
	}
	encoding := "UTF8"
	// Such a database stores any bytes, and would reject some as UTF-8.
	if s.encoding == "SQL_ASCII" {
		encoding = s.encoding
	}
	idle := idleLimit
	if s.replication {
		idle = snapshotLimit
	}
	list := []setting{
		// The relay needs to write. A standby still rejects that.
		{"default_transaction_read_only", "off"},
		{"default_transaction_isolation", "read committed"},
		{"default_transaction_deferrable", "off"},
		// Commits are confirmed to the slot, so they must survive a crash.
		{"synchronous_commit", durable},
		// These limits would end unfinished work, or an idle connection that is needed a minute later.
		{"statement_timeout", "0"},
		{"lock_timeout", "0"},
		{"idle_session_timeout", "0"},
		{"idle_in_transaction_session_timeout", milliseconds(idle)},
		// If the relay's host or network fails, its locks must not last until the server's kernel gives up after two hours.
		{"tcp_keepalives_idle", "15"},
		{"tcp_keepalives_interval", "5"},
		{"tcp_keepalives_count", "4"},
		// Reading a large table uses one of the server's processors and leaves the others to the application. Compiling a
		// query takes longer than it saves.
		{"max_parallel_workers_per_gather", "0"},
		{"jit", "off"},
		// Values have the same text, and so the same payload, in every session.
		{"client_encoding", encoding},
		{"datestyle", "ISO, MDY"},
		{"intervalstyle", "postgres"},
		{"bytea_output", "hex"},
		{"extra_float_digits", "1"},
		{"xmloption", "content"},
		{"standard_conforming_strings", "on"},
		// The session prepares no transaction, so the trigger notify_relays may notify.
		{"cdc_relay.own_session", "on"},
	}
	if s.version >= 17 {
		// It comes first, because its timer is running already.
		list = append([]setting{{"transaction_timeout", "0"}}, list...)
	}
	if !s.replication {
		// Neither the idle limit nor keepalives apply while the server sends a result that the relay doesn't read. So no
		// code may pause between the rows of a result. Only the stream does, when its window is full.
		list = append(list, setting{"tcp_user_timeout", milliseconds(idleLimit)})
	}
	if s.silent {
		list = append(list, setting{"cdc_relay.silent", "on"})
	}
	if s.zone != "" {
		// Columns without a time zone are read and written in that of the database.
		list = append(list, setting{"timezone", s.zone})
	}
	return list
}

// statements returns the statements that set all settings, by SET or SET LOCAL.
func (s session) statements(set string) string {
	var b strings.Builder
	for _, one := range s.settings() {
		b.WriteString(set + one.name + " = " + quoteLiteral(one.value) + "; ")
	}
	return b.String()
}

// begin returns the statements that begin a transaction with the settings and a name, for use behind a pooler.
func (s session) begin(ctx context.Context, name string) string {
	const begin = "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE NOT DEFERRABLE; "
	if ctx.Value(withoutSnapshotKey{}) != nil {
		return begin + s.statements("SET LOCAL ") + "SET LOCAL application_name = " + quoteLiteral(name)
	}
	return begin + s.local(name)
}

// local sets the name by a function, because pg_stat_statements has an entry for each value of a SET.
func (s session) local(name string) string {
	return s.statements("SET LOCAL ") +
		"SELECT pg_catalog.set_config('application_name', " + quoteLiteral(name) + ", true)"
}

// WithoutSnapshot returns the context for beginning a transaction that sets its isolation level or imports a snapshot.
// Postgres allows that only before the first query.
func WithoutSnapshot(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutSnapshotKey{}, true)
}

type withoutSnapshotKey struct{}

func quoteLiteral(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
