package replication

import (
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/decoder"
)

// countStray counts a message that isn't emitted, and logs the first of a connection.
func (s *session) countStray(m decoder.Stray) {
	if !s.strayed {
		s.strayed = true
		s.log.Error().Str("outbox", m.Outbox).Stringer("lsn", m.LSN).
			Msg("a message was written with transactional = false and is not sent: its transaction may have been rolled back")
	}
	s.stream.update(func(st *Status) { st.Strays++ })
}

const (
	// unreadInterval is the time between two warnings about one prefix.
	unreadInterval = 10 * time.Minute
	// maxUnread bounds the prefixes that a connection warns about.
	maxUnread = 16
)

// warnUnread logs a message that no outbox reads. Every shard gets the message, so only the first shard logs.
func (s *session) warnUnread(m decoder.Unread) {
	last, known := s.unread[m.Prefix]
	if !s.stream.options.Shard.First() || time.Since(last) < unreadInterval || !known && len(s.unread) >= maxUnread {
		return
	}
	if s.unread == nil {
		s.unread = make(map[string]time.Time)
	}
	s.unread[m.Prefix] = time.Now()
	s.log.Warn().Str("prefix", m.Prefix).Stringer("lsn", m.LSN).
		Str("hint", fmt.Sprintf("to send later ones, add { name: messages, message_prefix: %q } to outboxes", m.Prefix)).
		Msg("a logical message is not sent, because no outbox reads its prefix")
}
