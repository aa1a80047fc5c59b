package operator

import (
	"fmt"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
)

// The command and the admin page describe a receipt with the same words.

// Answer describes the successful attempt.
func (r ShownReceipt) Answer() string {
	text := "accepted"
	if r.Status != 0 {
		text = fmt.Sprint("HTTP ", r.Status)
	}
	if !r.PredatesReceipts {
		text += fmt.Sprintf(" after %.1f ms", r.DurationMS)
	}
	if r.Attempts > 1 {
		text += fmt.Sprint(", at attempt ", r.Attempts)
	}
	return text
}

// EarlierAttempts lists the statuses of the failed attempts, and sums up equal ones that follow each other.
func (r ShownReceipt) EarlierAttempts() string {
	var runs []string
	for rest := r.EarlierStatuses; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n] == rest[0] {
			n++
		}
		text := "failed without a status"
		if rest[0] != 0 {
			text = fmt.Sprint("HTTP ", rest[0])
		}
		if n > 1 {
			text += " (" + human.Counted(n, "time") + ")"
		}
		runs, rest = append(runs, text), rest[n:]
	}
	return strings.Join(runs, ", ")
}

var contentSentences = map[ContentState]string{
	ContentSent:           "This is the body that was sent: it has the receipt's hash",
	ContentChanged:        "The content has changed since the delivery, so the body that was sent can't be shown",
	ContentGone:           "The event is deleted or erased, so the body that was sent can't be shown",
	ContentNotRecorded:    "The entry is older than receipts, so it has no type, address or hash, and its body is unknown",
	ContentOtherTransform: "The config no longer has the transform of this delivery, so its body can't be shown",
}

// ContentSentence says whether the body is shown, and why not.
func (r ShownReceipt) ContentSentence() string {
	switch {
	case r.Redacted && r.Body == nil:
		return "The content is unchanged since the delivery, but the body may have values that are hidden"
	case r.Redacted:
		return "This is the body that was sent, without the fields that admin.redact hides"
	}
	return contentSentences[r.Content]
}
