package faults

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
)

// statement is a point at which the proxy can put a fault. Equal values count as one, in whichever scenario.
type statement struct {
	sender sender
	text   string // normalized; see history.next for the texts that are not SQL
}

// sender distinguishes statements with the same text, because a command may fail where the relay has to go on.
type sender string

const (
	byCommand sender = "command"
	byRelay   sender = "relay"
)

// These texts stand for requests that have no SQL of their own.
const (
	connecting = "(connect)"
	preparing  = "(prepare)" // any statement; its errors take the same path as those of its execution
)

// id names the statement in CDC_RELAY_FAULTS.
func (s statement) id() string {
	sum := sha256.Sum256([]byte(string(s.sender) + s.text))
	return fmt.Sprintf("%x", sum[:4])
}

func (s statement) String() string { return fmt.Sprintf("%s (%s) %.160s", s.id(), s.sender, s.text) }

func (s statement) isBegin() bool { return strings.HasPrefix(s.text, "BEGIN after ") }

func (s statement) isCommit() bool { return strings.HasPrefix(s.text, "COMMIT after ") }

func (s statement) isReplication() bool { return strings.HasPrefix(s.text, "replication: ") }

func (s statement) isCopy() bool { return copyCommand.MatchString(s.text) }

var (
	copyCommand = regexp.MustCompile(`(?i)^(COPY |replication: START_REPLICATION )`)
	// Behind a pooler, the settings follow each BEGIN.
	controlCommand = regexp.MustCompile(
		`(?i)^(BEGIN|COMMIT|ROLLBACK)[a-z ]*(; (SET LOCAL |SELECT pg_catalog.set_config)[^;]*)*;?$`,
	)

	comment = regexp.MustCompile(`--.*`)
	// A value is a literal, an LSN, or a word with a digit, such as the name of a test's slot.
	value = regexp.MustCompile(`'[^']*'|\b[0-9A-F]+/[0-9A-F]+\b|\w*\d\w*`)
)

// normalize removes what differs between two runs.
func normalize(sql string) string {
	sql = comment.ReplaceAllString(sql, "")
	return strings.Join(strings.Fields(value.ReplaceAllString(sql, "?")), " ")
}

// history names the statements of one connection.
type history struct {
	sender        sender
	isReplication bool
	previous      string // the last text other than BEGIN, COMMIT and ROLLBACK
}

// next returns the statement for a normalized text. BEGIN, COMMIT and ROLLBACK get the name of the statement before
// them, as in "COMMIT after UPDATE …": the proxy has to choose a fault before it sees the statement that follows.
func (h *history) next(text string) statement {
	control := controlCommand.FindStringSubmatch(text)
	switch {
	case control != nil:
		return statement{h.sender, strings.ToUpper(control[1]) + " after " + h.previous}
	case h.isReplication:
		text = "replication: " + text
	}
	if text != preparing {
		h.previous = text
	}
	return statement{h.sender, text}
}
