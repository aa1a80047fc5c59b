package redis

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/gomodule/redigo/redis"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
)

const (
	// lowestLimit is the lowest value, in bytes, of the settings that valueLimit reads. A larger message has a call of
	// its own.
	lowestLimit = 1 << 20
	bulkLength  = "proto-max-bulk-len"
	// defaultLimit is proto-max-bulk-len unless it is set.
	defaultLimit = 512 << 20

	invalidLength = "invalid bulk length" // in the answer to a value that is too large
)

// largest returns the size of a message's largest value.
func largest(m *broker.Message) int {
	size := len(m.Body)
	for _, f := range m.Header {
		size = max(size, len(f.Value))
	}
	return size
}

// valueLimit returns how many bytes a value may have, and the setting that says so. Without CONFIG GET it
// assumes the default. Nothing may be sent and unanswered.
func valueLimit(c redis.Conn) (limit int, setting string) {
	limit, setting = defaultLimit, bulkLength
	for _, name := range []string{bulkLength, "client-query-buffer-limit"} {
		set, err := redis.IntMap(c.Do("CONFIG", "GET", name))
		value, known := set[name]
		if err == nil && known && (name == bulkLength || value < limit) {
			limit, setting = value, name
		}
	}
	return limit, setting
}

func tooLarge(size int, setting string, err error) error {
	return broker.Permanentf("%d bytes are more than the server's %s: %w", size, setting, err)
}

// refusesLength announces a value on a new connection without sending it. The server answers at once if it is too
// large, also to a user who may not read its settings, and else waits for the value. With the value, it would
// reset the connection before its answer is read.
func (p *Publisher) refusesLength(ctx context.Context, size int) bool {
	address := net.JoinHostPort(p.server.Hostname(), cmp.Or(p.server.Port(), "6379"))
	dialing := broker.Dialing{Transport: p.pool.transport, TLS: p.server.Scheme == "rediss"}
	connection, err := dialing.DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer connection.Close()
	if err := connection.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return false
	}
	if _, err := fmt.Fprintf(connection, "*2\r\n$4\r\nECHO\r\n$%d\r\n", size); err != nil {
		return false
	}
	answer, _ := bufio.NewReader(connection).ReadString('\n') // what arrived before an error counts
	return strings.Contains(answer, invalidLength)
}
