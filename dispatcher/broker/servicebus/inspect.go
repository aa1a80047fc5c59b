package servicebus

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
)

// entity is the Atom entry that describes a queue or topic.
type entity struct {
	XMLName xml.Name
	Content struct {
		Settings struct {
			Status                                      string
			RequiresSession, RequiresDuplicateDetection bool
			SubscriptionCount                           *int // nil for a queue
		} `xml:",any"`
	} `xml:"content"`
}

// Inspect implements broker.Publisher.
func (p *Publisher) Inspect(ctx context.Context) (broker.Report, error) {
	e, err := p.describe(ctx)
	if e == nil {
		return broker.Unverified("the target"), err
	}
	settings := e.Content.Settings
	if settings.Status == "Disabled" || settings.Status == "SendDisabled" {
		return broker.Report{}, fmt.Errorf("the target's status is %s", settings.Status)
	}
	report := broker.Reportf("the target exists")
	if !settings.RequiresDuplicateDetection {
		report.Detail += "; duplicate detection is off"
	}
	if n := settings.SubscriptionCount; n != nil && *n == 0 {
		report.Warn("it has no subscription, so messages are dropped", "create a subscription")
	}
	return report, nil
}

// Inspect implements broker.Inspector.
func (c *Consumer) Inspect(ctx context.Context) (broker.Report, error) {
	if strings.Contains(c.target, "/$") {
		return broker.Reportf("a subqueue has no settings to check"), nil
	}
	e, err := c.describe(ctx)
	if e == nil {
		return broker.Unverified("the queue"), err
	}
	report := broker.Reportf("the queue exists")
	if e.Content.Settings.RequiresSession {
		report.Warn("it requires sessions, which workers can't pull from", "use a queue without sessions")
	}
	return report, nil
}

// describe returns nil if the relay has no permission to read the settings.
func (p *Publisher) describe(ctx context.Context) (*entity, error) {
	var e entity
	switch a, err := p.call(ctx, http.MethodGet, p.target+"?api-version=2021-05", nil, nil); {
	case err != nil:
		return nil, err
	case a.status == http.StatusUnauthorized && strings.Contains(a.message(), "InvalidSignature"):
		return nil, a.failure()
	case a.status == http.StatusUnauthorized, a.status == http.StatusForbidden:
		return nil, nil
	case a.status != http.StatusOK:
		return nil, a.failure()
	// The service describes a missing entity as an empty feed.
	case xml.Unmarshal(a.body, &e) != nil || e.XMLName.Local != "entry":
		return nil, errors.New("the namespace has no queue or topic of this name")
	}
	return &e, nil
}
