//go:build integration

package quota

import (
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/security/quota"
)

func TestWarnings(t *testing.T) {
	for want, q := range map[string]api.Quota{
		"":           {User: "*", Limits: map[string]float64{quota.ProducerBytes: 1e6, quota.Requests: 1}},
		"--local":    {IP: "127.0.0.1"},
		"no pattern": {ClientID: "web-*"},
		"only 5 B":   {User: "shop", Limits: map[string]float64{quota.ProducerBytes: 5}},
	} {
		got := strings.Join(warningsOf(&q), "")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%+v: %q, want %q", q, got, want)
		}
	}
}
