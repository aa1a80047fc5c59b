package queues

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/kit"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// lambdaRuntime stands in for the API that AWS Lambda's runtimes ask for events.
// https://docs.aws.amazon.com/lambda/latest/dg/runtimes-api.html
type lambdaRuntime struct {
	events  chan string
	answers chan string
}

func (l *lambdaRuntime) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasSuffix(r.URL.Path, "/invocation/next") {
		select {
		case event := <-l.events:
			w.Header().Set("Lambda-Runtime-Aws-Request-Id", "one")
			w.Header().Set("Lambda-Runtime-Deadline-Ms", fmt.Sprint(time.Now().Add(time.Minute).UnixMilli()))
			w.Header().Set("Lambda-Runtime-Invoked-Function-Arn", "arn:aws:lambda:eu-west-1:123456789012:function:inbox")
			io.WriteString(w, event)
		case <-r.Context().Done():
		}
		return
	}
	answer, _ := io.ReadAll(r.Body)
	w.WriteHeader(http.StatusAccepted)
	l.answers <- string(answer)
}

const (
	gatewayEvent = `{"version": "2.0", "rawPath": "/webhooks/shop", "headers": %s, "body": %q,
		"requestContext": {"http": {"method": "POST", "path": "/webhooks/shop"}, "stage": "$default"}}`
	sqsEvent = `{"Records": [{"eventSource": "aws:sqs", "messageId": "m1", "receiptHandle": "r1", "body": %q,
		"attributes": {"ApproximateReceiveCount": "1"}}]}`
	scheduleEvent = `{"version": "0", "detail-type": "Scheduled Event", "source": "aws.events", "detail": {}}`
)

// TestRunsAsLambdaFunction runs the program as the bootstrap of an AWS Lambda function, which receives webhooks,
// processes queue messages, and delivers outbox events on a schedule.
func TestRunsAsLambdaFunction(t *testing.T) {
	t.Parallel()
	q := brokers.StartAmazon("%s/123456789012/wake", 100_000)
	defer q.Stop()
	b := InboxSetup(t, queueProcessing("sqs", q, "1h"), "")
	b.RecordEffects(t)
	text, err := os.ReadFile(b.Config)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	text = append(text, b.Destination("main", b.Receiver.URL)...)
	if err := os.WriteFile(dir+"/cdc-relay.yaml", text, 0o600); err != nil {
		t.Fatal(err)
	}
	runtime := &lambdaRuntime{make(chan string), make(chan string, 1)}
	server := httptest.NewServer(runtime)
	defer server.Close()
	function := exec.Command(Program)
	log := &kit.LogBuffer{}
	function.Dir, function.Stderr = dir, log
	function.Env = append(os.Environ(), environmentOf(q)...)
	function.Env = append(function.Env, "AWS_LAMBDA_RUNTIME_API="+server.Listener.Addr().String())
	if err := function.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		function.Process.Kill()
		function.Wait()
		if t.Failed() {
			t.Log(log.Tail(50))
		}
	}()
	invoke := func(event string) string {
		t.Helper()
		select {
		case runtime.events <- event:
			return <-runtime.answers
		case <-time.After(time.Minute):
			t.Fatal("the function doesn't ask for events")
			return ""
		}
	}

	const body = `{"type": "order.noted"}`
	expect := func(event, want string) {
		t.Helper()
		if answer := invoke(event); !strings.Contains(answer, want) {
			t.Errorf("the answer to %s is %s, want %s", event, answer, want)
		}
	}
	expect(fmt.Sprintf(gatewayEvent, headerJSON(b.Signed(t, "one", body)), body), `"statusCode":200`)
	expect(fmt.Sprintf(gatewayEvent, headerJSON(b.Signed(t, "one", body)), "{}"), `"statusCode":401`)
	message := database.One[string](t, b.Database, `SELECT json_build_object('id', id)::text FROM webhook_inbox`)
	expect(fmt.Sprintf(gatewayEvent, headerJSON(b.Signed(t, "lost", body)), body), `"statusCode":200`)
	expect(fmt.Sprintf(sqsEvent, message), `{"batchItemFailures":[]}`)
	b.AwaitStatus(t, "one", "PROCESSED", "APPLIED")
	if database.One[int](t, b.Database, `SELECT attempts FROM webhook_inbox WHERE partner_event_id = 'lost'`) > 0 {
		t.Error("an event was attempted in the background")
	}

	b.Exec(t, SomeRows, 50)
	expect(scheduleEvent, "null")
	b.AwaitStatus(t, "lost", "PROCESSED", "APPLIED")
	if got := len(b.Receiver.Accepted()); got != 50 {
		t.Errorf("%d requests, want 50", got)
	}
}

// headerJSON is a request's header as API Gateway has it.
func headerJSON(request *http.Request) []byte {
	header := make(map[string]string)
	for name := range request.Header {
		header[strings.ToLower(name)] = request.Header.Get(name)
	}
	text, _ := json.Marshal(header) // strings can't fail
	return text
}

// TestRunsAsAzureFunction runs the program as a custom handler of Azure Functions.
func TestRunsAsAzureFunction(t *testing.T) {
	long.Test(t)
	t.Parallel()
	q := brokers.StartServiceBus(100_000)
	defer q.Stop()
	b := InboxSetup(t, queueProcessing("servicebus", q, "1h"), "")
	address := ports.Free(t)
	_, port, _ := strings.Cut(address, ":")
	b.Environment = append(environmentOf(q), "FUNCTIONS_CUSTOMHANDLER_PORT="+port)
	b.RecordEffects(t)
	b.StartInbox(t)
	b.Deliver(t, "one", `{"type": "order.noted", "order": "1"}`)
	id := database.One[string](t, b.Database, `SELECT id::text FROM webhook_inbox`)
	worker := exec.Command(Program, "--config", b.Config, "inbox", "work")
	worker.Env = append(os.Environ(), b.Environment...)
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { worker.Process.Kill(); worker.Wait() }()
	call := fmt.Sprintf(`{"Data": {"wake": %q}, "Metadata": {"DeliveryCount": 1}}`, fmt.Sprintf(`{"id": %q}`, id))
	await.For(t, "the handler's answer", func() bool {
		answer, err := http.Post("http://"+address+"/inbox", "application/json", strings.NewReader(call))
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		text, _ := io.ReadAll(answer.Body)
		return answer.StatusCode == http.StatusOK && strings.Contains(string(text), `"ReturnValue": null`)
	})
	b.AwaitStatus(t, "one", "PROCESSED", "APPLIED")
}
