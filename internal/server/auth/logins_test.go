package auth

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"chronik/internal/base/config"
)

// TestAudience: a node that accepts tokens for other services warns about that.
func TestAudience(t *testing.T) {
	for audience, want := range map[string]bool{"": true, "kafka": false} {
		var out bytes.Buffer
		cfg := &config.Config{}
		cfg.OAuth.Keys, cfg.OAuth.Audience = "keys.json", audience
		NewLogins(cfg, nil, nil, nil, slog.New(slog.NewTextHandler(&out, nil)))
		if got := strings.Contains(out.String(), "oauth.audience is empty"); got != want {
			t.Errorf("audience %q: %s", audience, &out)
		}
	}
}
