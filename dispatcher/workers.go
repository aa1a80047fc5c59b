package dispatcher

import (
	"sync"
	"sync/atomic"
)

// workerPool has the goroutines that send for all destinations. If there are too few, tenants take turns, and so do the
// destinations of each tenant.
//
// A tenant gets at most half of the workers, so that hanging receivers leave some for others. Destinations without a
// tenant may use all.
type workerPool struct {
	size int

	mu      sync.Mutex
	used    int
	tenants map[string]*tenantWorkers
	waiting ring[*tenantWorkers] // each tenant with a waiting destination, once

	idle    int
	jobs    chan job // passes jobs to idle workers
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

// tenantWorkers is the part of the pool that one tenant uses.
type tenantWorkers struct {
	Tenant       string
	destinations int
	used         int
	waiting      ring[*workerClient]
}

// job is a worker's next piece of work.
type job struct {
	client *workerClient
	tenant *tenantWorkers
}

// maxIdleWorkers is how many idle workers are kept, to reuse the stacks that sending has grown.
const maxIdleWorkers = 64

// newWorkerPool returns a workerPool with a maximum size.
func newWorkerPool(size int) *workerPool {
	return &workerPool{size: size, tenants: make(map[string]*tenantWorkers), jobs: make(chan job, maxIdleWorkers)}
}

// Join returns the workers of a destination's tenant, which Leave gives back.
func (w *workerPool) Join(tenant string) *tenantWorkers {
	w.mu.Lock()
	defer w.mu.Unlock()
	known := w.tenants[tenant]
	if known == nil {
		known = &tenantWorkers{Tenant: tenant}
		w.tenants[tenant] = known
	}
	known.destinations++
	return known
}

// Leave undoes Join.
func (w *workerPool) Leave(tenant *tenantWorkers) {
	w.mu.Lock()
	defer w.mu.Unlock()
	tenant.destinations--
	if tenant.destinations == 0 {
		delete(w.tenants, tenant.Tenant)
	}
}

// Request queues a destination for a worker. The destination must have no other request that waits.
func (w *workerPool) Request(client *workerClient, tenant *tenantWorkers) {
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
			w.jobs <- next
		} else {
			w.running.Go(func() { w.work(next) })
		}
	}
}

// next takes a worker for the next destination that waits and may have one. The caller holds mu.
func (w *workerPool) next() (t job, ok bool) {
	for range w.waiting.Len() {
		if w.used >= w.size {
			break
		}
		tenant := w.waiting.Pop()
		if tenant.Tenant != "" && tenant.used >= max(1, w.size/2) {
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
		return job{client, tenant}, true
	}
	return job{}, false
}

func (w *workerPool) work(t job) {
	for t.client != nil {
		t.client.Serve()
		t = w.finish(t)
	}
}

// finish ends a job, and waits for the next. If the returned job has no client, the worker ends.
func (w *workerPool) finish(last job) job {
	w.mu.Lock()
	w.used--
	last.tenant.used--
	next, ok := w.next()
	w.startWaiting()
	idles := !ok && !w.closed && w.idle < maxIdleWorkers
	if idles {
		w.idle++
	}
	w.mu.Unlock()
	if idles {
		return <-w.jobs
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
	close(w.jobs)
	w.mu.Unlock()
	w.running.Wait()
}
