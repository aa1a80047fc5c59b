package replication

import (
	"crypto/tls"
	"encoding/binary"
	"net"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// threshold returns the number of bytes from which a socket wakes its reader.
func threshold(t *testing.T, conn net.Conn) (bytes int) {
	raw, err := conn.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	_ = raw.Control(func(fd uintptr) {
		bytes, err = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVLOWAT)
	})
	if err != nil {
		t.Fatal(err)
	}
	return bytes
}

// pack returns the fields of a message in network byte order.
func pack(fields ...any) (packed []byte) {
	for _, field := range fields {
		packed, _ = binary.Append(packed, binary.BigEndian, field)
	}
	return packed
}

func TestOnlyKeepalivesBetweenTransactionsMayStayUnread(t *testing.T) {
	server, client := socketPair(t)
	config, err := pgconn.ParseConfig("host=127.0.0.1 user=relay dbname=app")
	if err != nil {
		t.Fatal(err)
	}
	conn, err := pgconn.Construct(&pgconn.HijackedConn{Conn: client, Config: config})
	if err != nil {
		t.Fatal(err)
	}
	c := &connection{conn: conn, clipper: newClipper(client), decoder: decoder.NewAssembler(decoder.Sources{}, 1<<20)}
	const at, never, xid = int64(100), int64(0), int32(7)
	change := func(kind byte, fields ...any) []byte { return pack(byte('w'), at, at, never, kind, pack(fields...)) }
	keepalive := pack(byte('k'), at, never, false)
	for i, step := range []struct {
		message []byte // nil if the server sends nothing
		want    int    // while the connection waits for the message
	}{
		{keepalive, 1},
		{keepalive, smallestTransaction},
		{nil, smallestTransaction},
		{pack(byte('k'), at, never, true), 1}, // It asks for a reply, and would have stayed unread.
		{change('B', at, never, xid), smallestTransaction},
		{keepalive, 1},
		{change('C', byte(0), at, at+1, never), 1},
		{keepalive, 1},
		{change('S', xid+1, true), smallestTransaction},
		{change('E'), 1},
		{keepalive, 1},
		{change('c', xid+1, byte(0), at+2, at+3, never), 1}, // A streamed transaction's commit is short.
	} {
		if step.message != nil {
			frame, _ := (&pgproto3.CopyData{Data: step.message}).Encode(nil)
			if _, err := server.Write(frame); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := c.receive(0, 0); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
		if got := threshold(t, client); got != step.want {
			t.Errorf("step %d: the socket wakes from %d bytes, want %d", i, got, step.want)
		}
	}
}

func TestThresholdIsSetBelowTLS(t *testing.T) {
	_, client := socketPair(t)
	wakeFrom(tls.Client(client, nil), smallestTransaction)
	if got := threshold(t, client); got != smallestTransaction {
		t.Errorf("the socket wakes from %d bytes", got)
	}
}

func TestSmallestTransactionWakesTheReader(t *testing.T) {
	t.Parallel()
	db := database.New(t)
	for _, statement := range []string{
		`CREATE TABLE o (id int, payload text); CREATE PUBLICATION p FOR TABLE o`,
		`SELECT pg_create_logical_replication_slot(current_database(), 'pgoutput')`,
		`INSERT INTO o VALUES (1, '')`, // This one also has the table's description.
		`INSERT INTO o VALUES (2, NULL)`,
		`SELECT pg_logical_emit_message(true, 'p', ''), pg_current_xact_id()`,
		`CREATE TABLE flushes_the_wal ()`,
	} {
		db.Exec(t, statement)
	}
	smallest := database.One[int](t, db, `SELECT min(bytes) FROM (SELECT sum($1 + length(data)) AS bytes
		FROM pg_logical_slot_peek_binary_changes(current_database(), NULL, NULL,
			'proto_version', '1', 'publication_names', 'p', 'messages', 'true')
		GROUP BY xid::text HAVING count(*) > 2) AS with_changes`, frameHeader+xlogHeader)
	if smallest < smallestTransaction {
		t.Errorf("a transaction has %d bytes, but only %d wake the reader", smallest, smallestTransaction)
	}
}
