// Command river is the benchmark's peer: a job queue on Postgres whose workers sign and post. It keeps no order. It is
// a module of its own, so that River stays out of the product's go.mod.
//
//	river -database URL                         creates River's tables
//	river -database URL -workers N -secret …    works until SIGTERM
package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

func main() {
	database := flag.String("database", "", "URL of the database")
	workers := flag.Int("workers", 0, "jobs at a time; 0 only creates the tables")
	secret := flag.String("secret", "", "signing secret")
	flag.Parse()
	if err := run(context.Background(), *database, *workers, *secret); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, database string, count int, secret string) error {
	pool, err := pgxpool.New(ctx, database+"&pool_max_conns=10")
	if err != nil {
		return err
	}
	driver := riverpgxv5.New(pool)
	if count == 0 {
		migrator, err := rivermigrate.New(driver, nil)
		if err == nil {
			_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
		}
		return err
	}
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
	if err != nil {
		return err
	}
	workers := river.NewWorkers()
	river.AddWorker(workers, &poster{key: key, client: &http.Client{
		Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: count},
	}})
	client, err := river.NewClient(driver, &river.Config{
		Workers: workers, Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: count}},
		// The default of 100 ms would let each worker take only ten jobs a second.
		FetchCooldown: 2 * time.Millisecond, FetchPollInterval: 100 * time.Millisecond,
	})
	if err != nil {
		return err
	}
	if err := client.Start(ctx); err != nil {
		return err
	}
	ending := make(chan os.Signal, 1)
	signal.Notify(ending, syscall.SIGTERM)
	<-ending
	return nil
}

// delivery is a job's arguments.
type delivery struct {
	ID      string          `json:"id"`
	URL     string          `json:"url"`
	Payload json.RawMessage `json:"payload"`
}

// Kind implements river.JobArgs.
func (delivery) Kind() string { return "delivery" }

type poster struct {
	river.WorkerDefaults[delivery]
	key    []byte
	client *http.Client
}

// Work implements river.Worker.
func (p *poster) Work(ctx context.Context, job *river.Job[delivery]) error {
	d, now := job.Args, strconv.FormatInt(time.Now().Unix(), 10)
	mac := hmac.New(sha256.New, p.key)
	mac.Write([]byte(d.ID + "." + now + "."))
	mac.Write(d.Payload)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, d.URL, bytes.NewReader(d.Payload))
	if err != nil {
		return err
	}
	request.Header = http.Header{
		"Content-Type": {"application/json"}, "Idempotency-Key": {d.ID}, "Webhook-Id": {d.ID},
		"Webhook-Timestamp": {now}, "Webhook-Signature": {"v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))},
	}
	response, err := p.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the receiver answered %s", response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
