package outbox

import "strconv"

// OmittedResponse returns the text that replaces the response to a request with several events. The response may quote
// any of these events. If the response were recorded with each event, it would outlast the erasure of one event.
func OmittedResponse(events int) string {
	return "(the response to a batch of " + strconv.Itoa(events) + " events is not stored)"
}
