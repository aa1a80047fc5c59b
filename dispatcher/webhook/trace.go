package webhook

import (
	"net/http"
	"strconv"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// startSpan starts the span of an attempt. The request's traceparent names this span instead of the row's span.
func (x *exchange) startSpan(header *message.Header) {
	if x.sender.options.Tracer == nil {
		return
	}
	number := x.round.First + len(x.attempts)
	name, kind := "attempt "+strconv.Itoa(number), trace.WithSpanKind(trace.SpanKindClient)
	ctx, span := x.sender.options.Tracer.Start(x.ctx, name, trace.WithTimestamp(x.started), kind)
	x.span = span
	x.span.SetAttributes(
		attribute.String("http.request.method", x.sender.options.Method), attribute.String("server.address", x.sender.host),
		attribute.Int("cdc_relay.attempt", number),
	)
	named := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, named)
	for name, value := range named {
		header.Add(http.CanonicalHeaderKey(name), value)
	}
}

// endSpan records the result of an attempt in its span.
func (x *exchange) endSpan(a outbox.Attempt) {
	if x.span == nil {
		return
	}
	if a.Status != 0 {
		x.span.SetAttributes(attribute.Int("http.response.status_code", a.Status))
	}
	switch {
	case a.Error != "":
		cause, _ := cutResponse(a.Error) // A trace can't be erased, so it must not quote the response.
		x.span.SetStatus(codes.Error, cause)
	case !x.verdict.Delivered:
		x.span.SetStatus(codes.Error, http.StatusText(a.Status))
	}
	x.span.End(trace.WithTimestamp(a.At.Add(a.Duration)))
	x.span = nil
}
