package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/config/document"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
)

// Release 0.2.0 read some secrets differently: with the white space of a variable, with $NAME as text, and with every
// line of a file. The other side knows one of the two readings, so both are used.

// readings are the other readings of one list of secrets.
type readings struct {
	padded    []string // secrets of the list with white space around them
	others    []string
	guessable []string // these must never verify a request
}

// readingsOf returns the other readings of a list of secrets, given its entries as they were written and its file.
func readingsOf(secrets, written []string, file parse.SecretFile) readings {
	r := readings{others: file.Alternatives, guessable: slices.Clone(file.Comments)}
	for _, text := range written {
		switch {
		case slices.Contains(secrets, text):
		case slices.Contains(secrets, parse.Trim(text)):
			r.padded = append(r.padded, text)
		case strings.Contains(text, "$"):
			r.guessable = append(r.guessable, text)
		}
	}
	return r
}

// keyOf identifies the key that a scheme derives from a secret. It returns "" if the scheme rejects the secret.
type keyOf func(secret string) string

func signingKeyOf(preset string) keyOf {
	// Another check rejects an unknown preset.
	scheme, _ := signature.Preset(preset)
	return func(secret string) string { return keyIn(signature.Formats{scheme}, secret) }
}

// signingKey is the keyOf a destination's formats.
func (d *Destination) signingKey(secret string) string {
	formats, err := d.Formats()
	if err != nil {
		return ""
	}
	return keyIn(formats, secret)
}

func keyIn(formats signature.Formats, secret string) string {
	signer, err := formats.Signer([]string{secret})
	if err != nil {
		return ""
	}
	return fmt.Sprint(signer.SignEvent(nil, signature.Message{}))
}

// appendNew appends the candidates that are valid and yield a new key.
func (key keyOf) appendNew(secrets []string, candidates ...string) []string {
	for _, candidate := range candidates {
		its := key(candidate)
		if its != "" && !slices.ContainsFunc(secrets, func(secret string) bool { return key(secret) == its }) {
			secrets = append(slices.Clip(secrets), candidate)
		}
	}
	return secrets
}

// signingWith appends all other readings to secrets. They come last, because some schemes sign only with the first.
func (r readings) signingWith(key keyOf, secrets []string) []string {
	if len(secrets) == 0 {
		return nil
	}
	return key.appendNew(secrets, slices.Concat(r.padded, r.others, r.guessable)...)
}

// signing is signingWith for a preset.
func (r readings) signing(preset string, secrets []string) []string {
	return r.signingWith(signingKeyOf(preset), secrets)
}

// addOtherReadings completes the lists of secrets of a checked config.
func (c *Config) addOtherReadings(src origin) {
	read := func(group string, secrets []string, key keyOf) readings {
		name := group + ".secrets"
		r := readingsOf(secrets, src.Written(name), src.secretFiles[name])
		if len(key.appendNew(secrets, r.padded...)) > len(secrets) {
			src.Warn(name, "a secret has white space around it, which release 0.2.0 read as part of it; "+
				"both readings are used, except that a scheme with one signature signs without it",
				"remove the white space if the other side's secret has none; otherwise write the secret in quotes in the file")
		}
		return r
	}
	sign := func(group string, key keyOf, secrets *[]string) {
		*secrets = read(group, *secrets, key).signingWith(key, *secrets)
	}
	for i := range c.Destinations {
		sign(indexed("destinations", i), c.Destinations[i].signingKey, &c.Destinations[i].Secrets)
	}
	for i := range c.Alerts.URLs {
		sign(indexed("alerts.urls", i), signingKeyOf("standard"), &c.Alerts.URLs[i].Secrets)
	}
	for key, h := range c.Inbox.handlers() {
		sign(key, signingKeyOf("standard"), &h.Secrets)
	}
	for i, p := range c.InboxPartners() {
		key := c.verifyingKeyOf(p)
		r := read(indexed("inbox.partners", i), p.Secrets, key)
		c.Inbox.Partners[i].Secrets = key.appendNew(p.Secrets, slices.Concat(r.padded, r.others)...)
	}
}

func (c *Config) verifyingKeyOf(p inbox.Partner) keyOf {
	return func(secret string) string {
		p.Secrets = []string{secret}
		if _, err := inbox.NewReceiver(inbox.Options{Partners: []inbox.Partner{p}, Tables: c.InboxTables()}); err != nil {
			return ""
		}
		return cmp.Or(signingKeyOf(p.Preset)(secret), secret)
	}
}

// warnAboutLineEnds warns about passwords that tidy changes. A request can carry only one reading.
func (c *Config) warnAboutLineEnds(src origin) {
	for _, f := range document.Fields(c) {
		if name := f.Name(); (name == "password" || name == "client_secret") &&
			tidyText(f, f.Value.String()) != f.Value.String() {
			src.Warn(f.Key, "is used without the line end around it, which release 0.2.0 sent", "remove the line end")
		}
	}
}

// warnAboutStatuses warns about 4xx, which included 429 in release 0.2.0.
func (c *Config) warnAboutStatuses(src origin) {
	is4xx := func(status string) bool { return strings.EqualFold(status, "4xx") }
	for i, d := range c.Destinations {
		if slices.ContainsFunc(d.Permanent, is4xx) && !slices.Contains(d.Permanent, "429") {
			src.Warn(indexed("destinations", i)+".permanent", "4xx doesn't include 429, which is retried",
				`add "429" to make it permanent, as release 0.2.0 did`)
		}
	}
}
