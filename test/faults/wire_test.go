package faults

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"sync"

	"github.com/jackc/pgx/v5/pgproto3"
)

// message is a message of the Postgres protocol: its type, a length that counts itself, and its body. The proxy decodes
// only what names a statement, and passes the bytes on unchanged.
//
// https://www.postgresql.org/docs/current/protocol-message-formats.html
type message []byte

// The types that the proxy acts on.
const (
	typeQuery, typeParse, typeBind, typeExecute, typeSync   = 'Q', 'P', 'B', 'E', 'S' // of the client
	typeReady, typeAuthentication, typeCopyIn, typeCopyBoth = 'Z', 'R', 'G', 'W'      // of the server
	typeCopyData                                            = 'd'
)

func (m message) body() []byte { return m[5:] }

// isWALData distinguishes a change in the replication stream from a keepalive.
func (m message) isWALData() bool { return m[0] == typeCopyData && m.body()[0] == 'w' }

// asksClient reports whether the server needs the client's answer before it can finish the statement.
func (m message) asksClient() bool {
	return m[0] == typeCopyIn || m[0] == typeAuthentication && binary.BigEndian.Uint32(m.body()) != pgproto3.AuthTypeOk
}

func readMessage(r *bufio.Reader) (message, error) { return readFrame(r, 1) }

// readStartup reads the first message of a connection, which has no type.
func readStartup(r *bufio.Reader) ([]byte, error) { return readFrame(r, 0) }

func readFrame(r *bufio.Reader, lengthAt int) ([]byte, error) {
	header, err := r.Peek(lengthAt + 4)
	if err != nil {
		return nil, err
	}
	frame := make([]byte, lengthAt+int(binary.BigEndian.Uint32(header[lengthAt:])))
	_, err = io.ReadFull(r, frame)
	return frame, err
}

// normalized caches normalize, whose regular expressions would cost more than the rest of the proxy.
var normalized sync.Map

func normalizeCached(sql string) string {
	text, isKnown := normalized.Load(sql)
	if !isKnown {
		text = normalize(sql)
		normalized.Store(sql, text)
	}
	return text.(string)
}

// requests finds the statements in the messages of one client.
type requests struct {
	prepared map[string]string // normalized texts, by the name of the prepared statement
	isParsed bool              // A Parse has come, and no Bind or Sync since.
}

// read returns the normalized text of the statement that a message executes, or "".
func (r *requests) read(m message) (text string, err error) {
	switch m[0] {
	case typeQuery:
		var query pgproto3.Query
		err = query.Decode(m.body())
		if text = normalizeCached(query.String); text == "" {
			text = "(ping)"
		}
	case typeParse:
		var parse pgproto3.Parse
		err = parse.Decode(m.body())
		r.prepared[parse.Name], r.isParsed = normalizeCached(parse.Query), true
	case typeBind:
		var bind pgproto3.Bind
		err = bind.Decode(m.body())
		text, r.isParsed = r.prepared[bind.PreparedStatement], false
	case typeSync:
		if r.isParsed {
			text, r.isParsed = preparing, false
		}
	}
	if err != nil {
		return "", fmt.Errorf("decode a message of type %c: %w", m[0], err)
	}
	return text, nil
}
