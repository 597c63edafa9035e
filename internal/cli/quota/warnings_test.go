//go:build integration

package quota

import (
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/security/quota"
)

func TestLibraryIDsAreWarnedOf(t *testing.T) {
	for ids, want := range map[string]bool{
		"rdkafka kgo sarama kafkajs producer-1 consumer-2 consumer-billing-1":            true,
		"kafka-python-2.2.1 kafka-python-producer-1 aiokafka-0.12.0 aiokafka-producer-3": true,
		"shop * my-rdkafka kgo-shop producer-shop consumer-shop aiokafka-shop":           false,
	} {
		for id := range strings.FieldsSeq(ids) {
			got := strings.Join(warningsOf(&api.Quota{ClientID: id}), "")
			if strings.Contains(got, "client.id") != want {
				t.Errorf("%s: %q", id, got)
			}
		}
	}
}

func TestWarnings(t *testing.T) {
	for name, q := range map[string]api.Quota{
		"none":            {User: "*", Limits: map[string]float64{quota.ProducerBytes: 1e6, quota.Requests: 1}},
		"the own machine": {IP: "127.0.0.1"},
		"a star":          {ClientID: "web-*"},
		"a tiny rate":     {User: "shop", Limits: map[string]float64{quota.ProducerBytes: 5}},
	} {
		testkit.Golden(t, name, strings.Join(warningsOf(&q), "\n"))
	}
}
