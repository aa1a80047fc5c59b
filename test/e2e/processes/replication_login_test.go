package processes

import (
	"fmt"
	"net"
	"testing"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgproto3"

	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// refuseLogins returns the address of a server that answers each login with an error.
func refuseLogins(t *testing.T, refusal pgproto3.ErrorResponse) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	refusal.Severity, refusal.SeverityUnlocalized = "FATAL", "FATAL"
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			backend := pgproto3.NewBackend(conn, conn)
			if _, err := backend.ReceiveStartupMessage(); err == nil {
				backend.Send(&refusal)
				_ = backend.Flush() // The client may be gone.
			}
			conn.Close()
		}
	}()
	return listener.Addr().String()
}

// systemd doesn't restart a relay after exit code 2, so a passing fault of the server must not cause that code.
func TestRefusedReplicationLoginIsAMistakeOnlyIfItLasts(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	for _, c := range []struct {
		refusal pgproto3.ErrorResponse
		want    int
	}{
		{pgproto3.ErrorResponse{Code: pgerrcode.InternalError, Message: "could not write init file", File: "relcache.c"}, 1},
		{pgproto3.ErrorResponse{Code: pgerrcode.DiskFull, Message: "could not write to file"}, 1},
		{pgproto3.ErrorResponse{Code: pgerrcode.IOError, Message: "could not read block"}, 1},
		{pgproto3.ErrorResponse{Code: pgerrcode.CannotConnectNow, Message: "the database system is shutting down"}, 1},
		{pgproto3.ErrorResponse{Code: pgerrcode.InternalError, Message: "a pooler knows no such tenant"}, 2},
		{pgproto3.ErrorResponse{Code: pgerrcode.TooManyConnections, Message: "exceeds max_wal_senders"}, 2},
	} {
		replication := "postgres://" + refuseLogins(t, c.refusal) + "/x?sslmode=disable"
		b.ConfigureAs(t, fmt.Sprintf("url: %q, replication_url: %q", b.URL, replication),
			b.Destination("main", b.Receiver.URL))
		b.Says(t, c.want, c.refusal.Message, "run")
	}
}
