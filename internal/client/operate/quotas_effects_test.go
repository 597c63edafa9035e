package operate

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
			got := strings.Join(QuotaWarnings(&api.Quota{ClientID: id}, nil), "")
			if strings.Contains(got, "client.id") != want {
				t.Errorf("%s: %q", id, got)
			}
		}
	}
}

func TestQuotaWarnings(t *testing.T) {
	for name, q := range map[string]api.Quota{
		"none":            {User: "*", Limits: map[string]float64{quota.ProducerBytes: 1e6, quota.Requests: 1}},
		"the own machine": {IP: "127.0.0.1"},
		"a star":          {ClientID: "web-*"},
		"a tiny rate":     {User: "shop", Limits: map[string]float64{quota.ProducerBytes: 5}},
	} {
		testkit.Golden(t, name, strings.Join(QuotaWarnings(&q, nil), "\n"))
	}
}

func TestQuotaPrecedence(t *testing.T) {
	of := func(names, limit string) api.Quota {
		user, client, _ := strings.Cut(names, "/")
		return api.Quota{User: user, ClientID: client, Limits: map[string]float64{limit: 1e6}}
	}
	for _, c := range []struct {
		set, present string // user/client id
		warns        bool
	}{
		{"/shop", "*/", true},
		{"*/", "/shop", true},
		{"/shop", "ada/", true},
		{"ada/", "*/shop", true},
		{"ada/", "ada/*", true},
		{"ada/", "ada/shop", true},
		{"/*", "*/", true},

		{"/shop", "/shop", false},
		{"/shop", "/*", false},
		{"/shop", "*/web", false},
		{"*/shop", "*/", false},
		{"*/", "ada/", false},
		{"ada/", "*/", false},
		{"ada/", "bob/", false},
		{"ada/shop", "ada/", false},
	} {
		q, name := of(c.set, quota.ProducerBytes), c.set+" beside "+c.present
		got := QuotaWarnings(&q, []api.Quota{of(c.present, quota.ProducerBytes)})
		if (len(got) > 0) != c.warns {
			t.Errorf("%s: %q", name, got)
		} else if c.warns {
			testkit.Golden(t, name, got[0])
		}
		if got := QuotaWarnings(&q, []api.Quota{of(c.present, quota.ConsumerBytes)}); len(got) > 0 {
			t.Errorf("%s with another limit: %q", name, got)
		}
	}
}
