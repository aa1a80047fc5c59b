package sns_test

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/sns"
	"github.com/cdc-relay/cdc-relay/test/brokers"
)

const target = "arn:aws:sns:eu-west-1:123456789012:orders.fifo"

func TestConforms(t *testing.T) {
	sizes := brokers.AmazonSizes{Call: 256 << 10, Text: 256 << 10, Binary: 192 << 10, Tenth: 25_000}
	brokers.ConformAmazon(t, target, sns.Open, sizes)
}

func TestInspectWarnsAboutTopicWithoutSubscription(t *testing.T) {
	brokers.WarnsOfLoss(t, brokers.UseAmazon(t, target, 1<<20).URL(), sns.Open, "no confirmed subscription")
}

func TestRecoversFromRefusedLogin(t *testing.T) {
	b := brokers.UseAmazon(t, target, 1<<20)
	c := brokers.Client{URL: b.URL(), Open: sns.Open}
	brokers.Recovers(t, c, b.RefusedLogin())
}
