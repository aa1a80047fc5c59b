package export

import (
	"io"
	"mime"
	"net/http"
	"time"
)

// writeTimeout is how long a client may take for each part. The whole export may outlast the server's WriteTimeout.
const writeTimeout = time.Minute

// Serve sends what write writes as a download. name has no extension.
//
// Serve returns an error only if it has sent nothing, so that the caller can still answer. After a later error it
// calls failed and aborts the response, which clients report as a failed download.
func Serve(w http.ResponseWriter, name string, f Format, write func(io.Writer) error, failed func(error)) error {
	d := &download{w: w, name: name, format: f}
	err := write(d)
	switch {
	case err == nil:
		d.begin()
		return nil
	case !d.hasBegun:
		d.extendDeadline()
		return err
	}
	failed(err)
	_ = http.NewResponseController(w).Flush() // A proxy that hides the abort then passes on the last line.
	panic(http.ErrAbortHandler)
}

type download struct {
	w        http.ResponseWriter
	name     string
	format   Format
	hasBegun bool
}

var contentTypes = map[Format]string{CSV: "text/csv; charset=utf-8", JSONLines: "application/jsonl"}

// begin prepares the next write, also that of the response's end.
func (d *download) begin() {
	d.extendDeadline()
	if d.hasBegun {
		return
	}
	d.hasBegun = true
	d.w.Header().Set("Content-Type", contentTypes[d.format])
	d.w.Header().Set("Content-Disposition",
		mime.FormatMediaType("attachment", map[string]string{"filename": d.name + "." + string(d.format)}))
}

func (d *download) extendDeadline() {
	_ = http.NewResponseController(d.w).SetWriteDeadline(time.Now().Add(writeTimeout)) // Some writers have no deadline.
}

func (d *download) Write(part []byte) (int, error) {
	d.begin()
	return d.w.Write(part)
}
