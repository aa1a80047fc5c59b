package outbox

// FailureOfStatus returns what an HTTP status has shown that is no success. Every result other than Refused may come
// from a gateway whose origin is down, and then says nothing about the event.
//
// Most gateways report such an origin with 502 to 504, but Cloudflare has codes of its own. Its 520 is not among them:
// the origin has sent an empty or malformed response, which the event may have caused.
// https://support.cloudflare.com/hc/en-us/articles/115003011431-5xx-Server-Error
func FailureOfStatus(status int) Failure {
	switch status {
	case 502,
		521, // The origin has refused the connection.
		522, // The connection has timed out.
		523, // There is no route to the origin.
		525, // The TLS handshake has failed.
		526, // The origin's certificate is invalid.
		530: // The origin's name doesn't resolve, or its tunnel is down.
		return Unreachable
	case 503:
		return Overloaded
	case 504,
		524: // The origin has the request, and has not answered in time.
		return TimedOut
	}
	return Refused
}
