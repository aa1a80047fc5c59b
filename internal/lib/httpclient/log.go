package httpclient

import (
	"bytes"
	"io"
)

// WithoutResponses returns an output for the standard logger that drops net/http's report of bytes on an idle
// connection. The report quotes them, and they may be a receiver's echo of a payload or a credential.
func WithoutResponses(out io.Writer) io.Writer { return responseFilter{out} }

type responseFilter struct{ out io.Writer }

// Write gets one entry at a time.
func (f responseFilter) Write(entry []byte) (int, error) {
	if bytes.Contains(entry, []byte("Unsolicited response received")) {
		return len(entry), nil
	}
	return f.out.Write(entry)
}
