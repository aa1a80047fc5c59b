package alert

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode/utf8"
)

// The limits of the targets. They are documented in characters, and applied in bytes, which are never fewer.
// Alertmanager has no limit.
const (
	// chatText is Discord's limit, the lowest among the services that take Slack's format. Slack recommends 4,000
	// characters and cuts at 40,000. Rocket.Chat allows 5,000 by default, and Mattermost 16,383.
	chatText = 2000

	pagerDutySummary = 1024
	pagerDutyKey     = 255
	// pagerDutyDetail keeps an event below PagerDuty's 512 kB, although JSON can take six bytes for one.
	pagerDutyDetail = 10_000
)

// longName is the size from which a subject or an event id gives way to the reason, if a summary is too long.
const longName = 150

// summaryWithin returns the summary, escaped, in at most size bytes. It shortens the text before it escapes it, so that
// no escape is cut in two.
func (c *client) summaryWithin(g Group, size int, escape func(string) string) string {
	text := escape(c.summary(g))
	if len(text) <= size {
		return text
	}
	g.Last.Subject, g.Last.EventID = shorten(g.Last.Subject, longName), shorten(g.Last.EventID, longName)
	plain := c.summary(g)
	for kept := size; len(text) > size; kept -= 1 + kept/20 {
		text = escape(shorten(plain, kept))
	}
	return text
}

// shorten returns at most size bytes of whole characters. It removes the middle of a text, because an alert begins with
// its subject, and an error ends with its cause.
func shorten(text string, size int) string {
	const gap = " … "
	if len(text) <= size {
		return text
	}
	kept := max(0, size-len(gap))
	head, tail := text[:kept-kept/3], text[len(text)-kept/3:]
	return strings.ToValidUTF8(head, "") + gap + strings.ToValidUTF8(tail, "")
}

// shortenKey returns a key of at most size characters. A hash keeps long keys apart. A key that fits stays as it is,
// because an open incident may have it.
func shortenKey(key string, size int) string {
	if utf8.RuneCountInString(key) <= size {
		return key
	}
	hash := fmt.Sprintf("/%x", sha256.Sum256([]byte(key)))
	return shorten(key, size-len(hash)) + hash
}
