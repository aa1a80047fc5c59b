package dispatcher

import (
	"sync"
	"sync/atomic"
)

// workerPool has the goroutines that send for all destinations. If there are too few, tenants take turns, and so do the
// destinations of each tenant.
//
// A tenant gets at most half of the workers, so that hanging receivers leave room for others. Destinations without a
// tenant may use all.
type workerPool struct {
	limit int

	mu      sync.Mutex
	used    int
	tenants map[string]*workerShare
	waiting ring[*workerShare] // each tenant with a waiting destination, once

	idle    int
	turns   chan turn // passes jobs to idle workers
	closed  bool
	running sync.WaitGroup
}

// workerClient is a destination that needs workers.
type workerClient struct {
	Serve   func() // called by a worker once for each Request
	waiting atomic.Bool
}

// IsWaiting reports whether a Request of the client waits for its turn.
func (c *workerClient) IsWaiting() bool { return c.waiting.Load() }

// workerShare is the part of the pool that one tenant uses.
type workerShare struct {
	Tenant       string
	destinations int
	used         int
	waiting      ring[*workerClient]
}

// turn is a worker's next job.
type turn struct {
	client *workerClient
	tenant *workerShare
}

// maxIdleWorkers is how many idle workers are kept, to reuse the stacks that sending has grown.
const maxIdleWorkers = 64

// newWorkerPool returns a workerPool with a maximum size.
func newWorkerPool(limit int) *workerPool {
	return &workerPool{limit: limit, tenants: make(map[string]*workerShare), turns: make(chan turn, maxIdleWorkers)}
}

// Join returns the share of a destination's tenant, which Leave gives back.
func (w *workerPool) Join(tenant string) *workerShare {
	w.mu.Lock()
	defer w.mu.Unlock()
	known := w.tenants[tenant]
	if known == nil {
		known = &workerShare{Tenant: tenant}
		w.tenants[tenant] = known
	}
	known.destinations++
	return known
}

// Leave undoes Join.
func (w *workerPool) Leave(tenant *workerShare) {
	w.mu.Lock()
	defer w.mu.Unlock()
	tenant.destinations--
	if tenant.destinations == 0 {
		delete(w.tenants, tenant.Tenant)
	}
}

// Request queues a destination for a worker. The destination must have no other request that waits.
func (w *workerPool) Request(client *workerClient, tenant *workerShare) {
	w.mu.Lock()
	defer w.mu.Unlock()
	client.waiting.Store(true)
	tenant.waiting.Push(client)
	if tenant.waiting.Len() == 1 {
		w.waiting.Push(tenant)
	}
	w.startWaiting()
}

// startWaiting starts a worker for each destination that waits and may have one. The caller holds mu.
func (w *workerPool) startWaiting() {
	for next, ok := w.next(); ok; next, ok = w.next() {
		if w.idle > 0 {
			w.idle--
			w.turns <- next
		} else {
			w.running.Go(func() { w.work(next) })
		}
	}
}

// next takes a worker for the next destination that waits and may have one. The caller holds mu.
func (w *workerPool) next() (t turn, ok bool) {
	for range w.waiting.Len() {
		if w.used >= w.limit {
			break
		}
		tenant := w.waiting.Pop()
		if tenant.Tenant != "" && tenant.used >= max(1, w.limit/2) {
			w.waiting.Push(tenant)
			continue
		}
		client := tenant.waiting.Pop()
		client.waiting.Store(false)
		if tenant.waiting.Len() > 0 {
			w.waiting.Push(tenant)
		}
		w.used++
		tenant.used++
		return turn{client, tenant}, true
	}
	return turn{}, false
}

func (w *workerPool) work(t turn) {
	for t.client != nil {
		t.client.Serve()
		t = w.finish(t)
	}
}

// finish ends a turn, and waits for the next turn. If the returned turn has no client, the worker ends.
func (w *workerPool) finish(last turn) turn {
	w.mu.Lock()
	w.used--
	last.tenant.used--
	next, ok := w.next()
	w.startWaiting()
	rests := !ok && !w.closed && w.idle < maxIdleWorkers
	if rests {
		w.idle++
	}
	w.mu.Unlock()
	if rests {
		return <-w.turns
	}
	return next
}

// Contended reports whether a destination waits for a worker. A worker then leaves its own destination after the
// current delivery.
func (w *workerPool) Contended() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.waiting.Len() > 0
}

// Close waits until all workers have ended, which is when nothing is left for them to send.
func (w *workerPool) Close() {
	w.mu.Lock()
	w.closed, w.idle = true, 0
	close(w.turns)
	w.mu.Unlock()
	w.running.Wait()
}
