package webhook

import (
	"cmp"
	"net/http"
	"strconv"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// request is what all attempts of a round have in common.
type request struct {
	id        string // signed, and sent as the idempotency key
	eventType string // "" for a batch
	url       string // as it is signed
	body      []byte
	fields    message.Header
}

// usualFields is room for the headers of an attempt without a row's or a destination's own.
const usualFields = 12

// setEvent builds the request for an event. An error means that the event can never be sent.
func (x *exchange) setEvent(e *outbox.Event) (err error) {
	o := &x.sender.options
	content, err := o.Encoder.Content(x.ctx, e, o.ContentType)
	if err != nil {
		return err
	}
	x.url, err = o.Address.of(e)
	if err != nil {
		return err
	}
	x.id, x.body, x.fields = message.EscapeValue(e.SentID()), content.Body, make(message.Header, 0, usualFields)
	if o.Signer != nil && o.Signer.UsesType() {
		x.eventType = message.EscapeValue(e.EventType)
	}
	if err := x.fields.AddEvent(e, content.Type, o.UserAgent); err != nil {
		return err
	}
	if len(e.Headers) > 0 {
		x.fields.Drop(x.sender.reserved...)
	}
	for _, name := range o.TypeHeaders {
		if e.EventType != "" && !x.fields.Has(name) && !o.Header.Has(name) {
			x.fields.Add(name, message.EscapeValue(e.EventType))
		}
	}
	x.addShared(content.Header...)
	return nil
}

// setBatch builds the request for a batch. The address of a batching destination has no placeholders.
func (x *exchange) setBatch(id string, body []byte) {
	o := &x.sender.options
	x.id, x.url, x.body = id, o.Address.Sample(), body
	x.fields.Add("Content-Type", cmp.Or(o.ContentType, o.Encoder.ListType()))
	x.fields.Add("User-Agent", o.UserAgent)
	x.fields.Add("Idempotency-Key", id)
	if version := x.round.Event.PayloadVersion; version != "" {
		x.fields.Add(message.VersionHeader, version)
	}
	x.addShared()
}

// addShared adds the headers of every request of the destination, and the attributes of a CloudEvent, which replace
// headers of the same name.
func (x *exchange) addShared(attributes ...message.Field) {
	x.fields = append(x.fields, x.sender.options.Header...)
	for _, a := range attributes {
		x.fields.Drop(a.Name)
	}
	x.fields = append(x.fields, attributes...)
	if x.sender.authorization != "" && !x.fields.Has("Authorization") {
		x.fields.Add("Authorization", x.sender.authorization)
	}
}

// signedHeader returns the header of the next attempt. It is a new one, because net/http may still be reading that of
// the last attempt.
func (x *exchange) signedHeader() http.Header {
	f := x.fields
	f.Add("Cdc-Relay-Attempt", strconv.Itoa(x.round.First+len(x.attempts)))
	if x.round.ReplayID != "" {
		f.Add("Cdc-Relay-Replay", x.round.ReplayID)
	}
	if o := &x.sender.options; o.Signer != nil {
		for _, h := range o.Signer.SignEvent(make([]signature.Header, 0, 8), signature.Message{
			ID: x.id, Type: x.eventType, Time: x.started, Method: o.Method, URL: x.url, Body: x.body,
		}) {
			f.Add(h.Name, h.Value)
		}
	}
	x.startSpan(&f)
	return httpHeader(f)
}

// httpHeader keeps the case of the names, which a signature format may have chosen. The values share one array.
func httpHeader(fields message.Header) http.Header {
	header, values := make(http.Header, len(fields)), make([]string, len(fields))
	for i, f := range fields {
		values[i] = f.Value
		if earlier := header[f.Name]; earlier != nil {
			header[f.Name] = append(earlier, f.Value)
		} else {
			header[f.Name] = values[i : i+1 : i+1]
		}
	}
	return header
}
