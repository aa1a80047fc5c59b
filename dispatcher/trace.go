package dispatcher

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// traceContext reads the span that wrote a row from the row's headers.
// https://www.w3.org/TR/trace-context/
var traceContext propagation.TraceContext

// rowTrace adds the span of the row's traceparent to the context, if there is one.
func rowTrace(ctx context.Context, e *outbox.Event) context.Context {
	if !bytes.Contains(bytes.ToLower(e.Headers), []byte("traceparent")) {
		return ctx
	}
	// The sender reports invalid headers.
	members := map[string]any{}
	if json.Unmarshal(e.Headers, &members) != nil {
		return ctx
	}
	header := propagation.MapCarrier{}
	for name, value := range members {
		if text, is := value.(string); is {
			header[strings.ToLower(name)] = text
		}
	}
	return traceContext.Extract(ctx, header)
}

// traceRound starts the span of a round, as a child of the span that wrote the row. The first round's span starts when
// the row was committed, and has child spans for decoding and for the time in the queue. The caller ends the span.
func (d *destination) traceRound(ctx context.Context, delivery *delivery) (context.Context, trace.Span) {
	e, now := delivery.event, time.Now() // The spans of attempts use the same clock.
	direct := !e.ReadAt.IsZero() && delivery.kind == outbox.KindStream && delivery.Tries == 0
	begin := now
	if direct {
		begin = e.CommitTime.Add(now.Sub(d.now()).Round(time.Millisecond)) // The commit time is by the server's clock.
	}
	kind := trace.WithSpanKind(trace.SpanKindConsumer)
	ctx, span := d.options.Tracer.Start(rowTrace(ctx, e), "deliver "+d.name(), trace.WithTimestamp(begin), kind)
	if !span.IsRecording() {
		return ctx, span
	}
	span.SetAttributes(
		attribute.String("cdc_relay.event.id", e.ID), attribute.String("cdc_relay.event.type", e.EventType),
		attribute.String("cdc_relay.aggregate.type", e.AggregateType),
		attribute.String("cdc_relay.aggregate.id", e.AggregateID), attribute.String("cdc_relay.destination", d.name()),
		attribute.Stringer("cdc_relay.lsn", e.Position), attribute.Int("cdc_relay.round", delivery.UsedRounds+1),
	)
	if delivery.isReplay() {
		span.SetAttributes(attribute.String("cdc_relay.replay", delivery.replayID))
	}
	if direct {
		d.phase(ctx, "decode", begin, e.ReadAt)
		d.phase(ctx, "queue", e.ReadAt, now)
	}
	return ctx, span
}

// phase records a span that has ended.
func (d *destination) phase(ctx context.Context, name string, from, to time.Time) {
	_, span := d.options.Tracer.Start(ctx, name, trace.WithTimestamp(from))
	span.End(trace.WithTimestamp(to))
}

// endRound records the result of a round in its span.
func endRound(span trace.Span, result sender.Result, err error) {
	switch {
	case err != nil:
		span.SetStatus(codes.Error, "cancelled")
	case result.Defect != "":
		span.SetStatus(codes.Error, result.Defect)
	case !result.Verdict.Delivered:
		span.SetStatus(codes.Error, "not delivered")
	}
	span.End()
}
