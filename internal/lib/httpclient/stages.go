package httpclient

import (
	"runtime"
	"sync/atomic"
)

// inFlight counts the requests of all transports, since they share the processors.
var inFlight atomic.Int64

// maxInStages is the number of requests beyond which nextStage costs more than it saves: their own data then fill the
// caches, and responses wait behind new requests. The bench's case 500-endpoints shows that.
const maxInStages = 256

// nextStage lets all other runnable goroutines go first. A request calls it before each of its stages: the choice of a
// connection, the system call that writes it, the parsing of its response, and the caller's work on that response.
//
// Otherwise the scheduler would take each request through all stages alone. That is more code than a processor's caches
// hold, so each request would find them cold. With the call, a busy relay works on many requests at each stage, and
// needs a quarter less CPU time for HTTP/1.1: `make bench BENCH_FLAGS='-only sending -sending instant'`.
func nextStage() {
	if n := inFlight.Load(); n > 1 && n <= maxInStages {
		runtime.Gosched()
	}
}
