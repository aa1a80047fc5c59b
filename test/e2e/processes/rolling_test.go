package processes

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// cluster stands in for Kubernetes with the chart's probes. Its proxy keeps connections, never retries, and learns late
// that a pod is terminating: https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#pod-termination
type cluster struct {
	*InboxTestbed
	liveness, readiness string        // paths
	period, delay       time.Duration // of the readiness probe; shutdown_delay

	mu        sync.Mutex
	endpoints []*pod
	requests  int
}

type pod struct {
	*Relay
	inbox, admin string
	terminating  atomic.Bool
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	template, err := os.ReadFile("../../../deploy/helm/cdc-relay/templates/_pod.tpl")
	if err != nil {
		t.Fatal(err)
	}
	chart := func(pattern string) string {
		match := regexp.MustCompile(`(?s)` + pattern).FindSubmatch(template)
		if match == nil {
			t.Fatalf("the chart's pod has no %s", pattern)
		}
		return string(match[1])
	}
	seconds := func(pattern string) time.Duration {
		n, _ := strconv.Atoi(chart(pattern)) // The patterns match digits.
		if os.Getenv("CDC_RELAY_TEST_REAL_TIME") == "" {
			return time.Duration(n) * time.Second / 4
		}
		return time.Duration(n) * time.Second
	}
	c := &cluster{
		InboxTestbed: InboxSetup(t, "", ""),
		liveness:     chart(`livenessProbe:.*?path: ([/a-z]+)`), readiness: chart(`readinessProbe:.*?path: ([/a-z]+)`),
		period: seconds(`readinessProbe:.*?periodSeconds: (\d+)`), delay: seconds(`SHUTDOWN_DELAY, value: (\d+)s`),
	}
	c.AddConfig(t, c.Destination("main", c.Receiver.URL))
	return c
}

// startPod returns when the pod is an endpoint.
func (c *cluster) startPod(t *testing.T) *pod {
	t.Helper()
	p := &pod{inbox: ports.Free(t), admin: ports.Free(t)}
	own := *c.Testbed
	own.Environment = []string{
		"CDC_RELAY_INBOX_LISTEN=" + p.inbox, "CDC_RELAY_ADMIN_LISTEN=" + p.admin,
		"CDC_RELAY_SHUTDOWN_DELAY=" + c.delay.String(),
	}
	p.Relay = own.Start(t)
	await.For(t, "a pod to be ready", func() bool { return p.passes(c.readiness) })
	c.setEndpoint(p, true)
	var probing sync.WaitGroup
	t.Cleanup(probing.Wait)
	probing.Go(func() {
		const failureThreshold = 3
		for failures, ticks := 0, time.Tick(c.period); ; {
			select {
			case <-ticks:
			case <-t.Context().Done():
				return
			}
			live, ready := p.passes(c.liveness), p.passes(c.readiness)
			if p.terminating.Load() {
				return
			}
			if !live {
				t.Errorf("%s failed", c.liveness)
			}
			if failures++; ready {
				failures = 0
			}
			c.setEndpoint(p, failures < failureThreshold)
		}
	})
	return p
}

func (p *pod) passes(probe string) bool {
	code, _ := GetBody("http://" + p.admin + probe)
	return code == http.StatusOK
}

// deletePod sends SIGTERM at once, and removes the endpoint after a third of the shutdown delay.
func (c *cluster) deletePod(t *testing.T, p *pod) {
	t.Helper()
	p.terminating.Store(true)
	if err := p.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	<-time.After(c.delay / 3)
	c.setEndpoint(p, false)
}

func (c *cluster) setEndpoint(p *pod, present bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endpoints = slices.DeleteFunc(c.endpoints, func(other *pod) bool { return other == p })
	if present {
		c.endpoints = append(c.endpoints, p)
	}
}

func (c *cluster) route(r *httputil.ProxyRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.requests++; len(c.endpoints) > 0 { // Otherwise the URL has no host, and the proxy answers 502.
		r.Out.URL.Scheme, r.Out.URL.Host = "http", c.endpoints[c.requests%len(c.endpoints)].inbox
	}
}

// postWebhooks posts 50 webhooks a second through the proxy, until stop is called. Each must be accepted.
func (c *cluster) postWebhooks(t *testing.T) (stop func() (sent int)) {
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: c.route})
	t.Cleanup(proxy.Close)
	partner := &InboxTestbed{Address: proxy.Listener.Addr().String()}
	var posting sync.WaitGroup
	done, sent := make(chan struct{}), 0
	posting.Go(func() {
		for ticks := time.Tick(20 * time.Millisecond); ; sent++ {
			select {
			case <-ticks:
			case <-done:
				return
			}
			request := partner.Signed(t, fmt.Sprint("webhook-", sent), `{}`)
			posting.Go(func() {
				if status, text, _ := Post(request); status != http.StatusOK {
					t.Errorf("%s was refused with %d: %s", request.Header.Get("webhook-id"), status, text)
				}
			})
		}
	})
	stop = sync.OnceValue(func() int {
		close(done)
		posting.Wait()
		return sent
	})
	t.Cleanup(func() { stop() })
	return stop
}

func TestRollingUpdateAndReshardRefuseNoWebhook(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCluster(t)
	old := []*pod{c.startPod(t), c.startPod(t)}
	stopPosting := c.postWebhooks(t)
	var pods []*pod
	for _, p := range old {
		pods = append(pods, c.startPod(t))
		c.deletePod(t, p)
	}
	for i, shards := range []int{2, 1} {
		if code, stdout, stderr := c.Run(t, "reshard", strconv.Itoa(shards)); code != 0 {
			t.Fatalf("reshard %d: exit code %d: %s%s", shards, code, stdout, stderr)
		}
		c.Insert(t, "order.paid", `{}`)
		c.Receiver.Await(i + 1)
		await.For(t, "the metrics of the new shards", func() bool {
			code, metrics := GetBody("http://" + pods[0].admin + "/metrics")
			return code == http.StatusOK && strings.Contains(metrics, "cdc_relay_outcomes_total") &&
				strings.Contains(metrics, `shard="`) == (shards > 1)
		})
	}
	sent := stopPosting()
	if stored := database.One[int](t, c.Database, `SELECT count(*) FROM webhook_inbox`); stored != sent || sent == 0 {
		t.Errorf("%d of %d webhooks are stored", stored, sent)
	}
	t.Logf("sent %d webhooks", sent)
	for _, p := range old {
		p.Stop(t)
	}
}
