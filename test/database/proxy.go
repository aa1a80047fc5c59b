package database

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/kit"
)

// Proxied returns the URL of a database behind a proxy like Neon's. Each client keeps a session of its own, and may
// replicate, but gets a random process id and cancel key. The URL must have sslmode=disable.
//
// https://github.com/neondatabase/neon/blob/main/proxy/src/cancellation.rs
func Proxied(t testing.TB, database string) string {
	t.Helper()
	return kit.ProxyReplies(t, database, replaceCancelKey)
}

func replaceCancelKey(client io.Writer, server io.Reader) {
	const backendKeyData = 'K'
	for kind := byte(0); kind != backendKeyData; {
		header := make([]byte, 5) // The type, and a length that counts itself.
		if _, err := io.ReadFull(server, header); err != nil {
			return
		}
		body := make([]byte, binary.BigEndian.Uint32(header[1:])-4)
		if _, err := io.ReadFull(server, body); err != nil {
			return
		}
		if kind = header[0]; kind == backendKeyData {
			binary.BigEndian.PutUint64(body, rand.Uint64())
		}
		if _, err := client.Write(append(header, body...)); err != nil {
			return
		}
	}
	_, _ = io.Copy(client, server)
}
