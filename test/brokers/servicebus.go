package brokers

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// ServiceBus stands in for the REST interface of Azure Service Bus. It has one queue, events, with duplicate detection.
// As a queue with sessions does, it requires a session id of each event.
// https://learn.microsoft.com/en-us/azure/service-bus-messaging/service-bus-quotas
type ServiceBus struct {
	server *httptest.Server
	limit  int // bytes of a message
	receiveQueue
	refusesLogin atomic.Bool

	mu       sync.Mutex
	messages []Message
	known    window // It holds the message ids.
	cut      int    // This many requests are stored and get no response.
	busy     int    // This many requests are throttled.
}

// StartServiceBus starts a server.
func StartServiceBus(limit int) *ServiceBus {
	b := &ServiceBus{limit: limit, known: window{length: 10 * time.Minute}}
	b.server = httptest.NewServer(b)
	return b
}

// ConnectionString returns the credentials for clients.
func (b *ServiceBus) ConnectionString() string {
	return "Endpoint=" + strings.Replace(b.server.URL, "http", "sb", 1) +
		"/;SharedAccessKeyName=send;SharedAccessKey=c2VjcmV0"
}

// URL implements Broker.
func (b *ServiceBus) URL() string { return b.server.URL + "/events" }

// Restart implements Broker: some requests are stored and never answered, others throttled.
func (b *ServiceBus) Restart(context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.cut, b.busy = 3, 3
	return nil
}

// RefusedLogin returns a fault in which the service refuses all credentials.
func (b *ServiceBus) RefusedLogin() Fault {
	return WhileSet(&b.refusesLogin, "InvalidSignature", b.server.CloseClientConnections)
}

// Stop implements Broker.
func (b *ServiceBus) Stop() { b.server.Close() }

// Messages implements Broker.
func (b *ServiceBus) Messages(context.Context) ([]Message, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.messages, nil
}

// ServeHTTP implements http.Handler.
func (b *ServiceBus) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if b.refusesLogin.Load() {
		refuse(w, http.StatusUnauthorized, "InvalidSignature")
		return
	}
	r.URL.Path = strings.ToLower(r.URL.Path) // This also affects a message's Location.
	properties, largest := propertySizes(r.Header)
	// A client that sends the body anyway may see a reset.
	if int(r.ContentLength)+properties > b.limit {
		refuse(w, http.StatusRequestEntityTooLarge,
			fmt.Sprintf("The received message of %d bytes exceeds the limit of %d", r.ContentLength, b.limit))
		return
	}
	body, err := io.ReadAll(r.Body)
	if r.URL.Path == "/events/messages/head" || r.Method == http.MethodDelete {
		b.serveConsumer(w, r)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var own struct{ MessageID, SessionID, ScheduledEnqueueTimeUtc string }
	switch {
	case err != nil ||
		!strings.HasPrefix(r.Header.Get("Authorization"), "SharedAccessSignature sr=http%3A%2F%2F127.0.0.1"):
		refuse(w, http.StatusUnauthorized, "MalformedToken")
	case r.Method == http.MethodGet && r.URL.Path == "/events":
		fmt.Fprint(w, `<entry xmlns="http://www.w3.org/2005/Atom"><content><QueueDescription><Status>Active</Status>`+
			`<RequiresSession>true</RequiresSession></QueueDescription></content></entry>`)
	case r.Method == http.MethodGet && r.URL.Path == "/events-unread":
		fmt.Fprint(w, `<entry xmlns="http://www.w3.org/2005/Atom"><content><TopicDescription><Status>Active</Status>`+
			`<SubscriptionCount>0</SubscriptionCount></TopicDescription></content></entry>`)
	case r.Method == http.MethodGet: // The entity doesn't exist.
		fmt.Fprint(w, `<feed xmlns="http://www.w3.org/2005/Atom"><title>Publicly Listed Services</title></feed>`)
	case largest > 32<<10, properties > 64<<10, len(r.Header["Authorization"]) > 1, len(r.Header["Brokerproperties"]) > 1:
		refuse(w, http.StatusBadRequest, "The properties can't be serialized.")
	case r.Method != http.MethodPost || r.URL.Path != "/events/messages":
		refuse(w, http.StatusNotFound, "The messaging entity could not be found.")
	case json.Unmarshal([]byte(r.Header.Get("BrokerProperties")), &own) != nil:
		refuse(w, http.StatusBadRequest, "The properties are no JSON.")
	case len(own.MessageID) > 128, len(own.SessionID) > 128:
		refuse(w, http.StatusBadRequest, "The names of a message and of its session have up to 128 characters.")
	case own.ScheduledEnqueueTimeUtc != "":
		// The zero time means at once.
		at, _ := time.Parse(http.TimeFormat, own.ScheduledEnqueueTimeUtc)
		b.put(string(body), time.Until(at))
		w.WriteHeader(http.StatusCreated)
	case own.SessionID == "":
		refuse(w, http.StatusBadRequest, "The SessionId was not set on a message.")
	case b.cut == 0 && b.busy > 0:
		b.busy--
		refuse(w, http.StatusServiceUnavailable, "The server is busy.")
	default:
		b.store(own.MessageID, r.Header, body)
		if b.cut > 0 {
			b.cut--
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusCreated)
	}
}

func (b *ServiceBus) store(id string, header http.Header, body []byte) {
	if b.known.has(id) {
		return
	}
	texts := make(map[string]string)
	for name, values := range header {
		if text, err := strconv.Unquote(values[0]); err == nil {
			texts[strings.ToLower(name)] = text
		}
	}
	b.messages = append(b.messages, Message{texts, body})
	b.put(string(body), 0)
}

func (b *ServiceBus) serveConsumer(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodDelete {
		if !b.remove(strings.TrimPrefix(r.URL.Path, "/events/messages/1/")) {
			refuse(w, http.StatusNotFound, "The lock was lost.")
		}
		return
	}
	taken := b.receive(r.Context(), 1, 2*time.Second)
	if len(taken) == 0 {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.Header().Set("Location", b.server.URL+"/events/messages/1/"+taken[0].receipt)
	w.WriteHeader(http.StatusCreated)
	fmt.Fprint(w, taken[0].body)
}

func refuse(w http.ResponseWriter, status int, detail string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%d</Code><Detail>%s</Detail></Error>", status, detail)
}

func propertySizes(header http.Header) (total, largest int) {
	for name, values := range header {
		if strings.HasPrefix(values[0], `"`) {
			total, largest = total+len(name)+len(values[0]), max(largest, len(values[0]))
		}
	}
	return total, largest
}

// Deduplicates reports that the queue drops a repeated id.
func (*ServiceBus) Deduplicates() bool { return true }
