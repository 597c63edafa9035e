package auth

import (
	"net/netip"
	"testing"

	"chronik/internal/base/config"
)

// TestStrangers: without logins at the admin address, a request may read records only if a Kafka client could do so
// from the same address.
func TestStrangers(t *testing.T) {
	here, away := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("192.0.2.7")
	for _, c := range []struct {
		listen, security string
		from             netip.Addr
		want             bool
	}{
		{"127.0.0.1:9092", "plaintext", here, true},
		{"127.0.0.1:9092", "plaintext", away, false},
		{"0.0.0.0:9092", "plaintext", away, true},
		{"0.0.0.0:9092", "sasl_plaintext", here, false},
	} {
		cfg, err := config.Load(config.LoadOptions{Flags: map[string]string{
			"kafka.listen": c.listen, "kafka.advertised": "127.0.0.1:9092", "kafka.security": c.security,
			"kafka.mechanisms": "SCRAM-SHA-256", "raft.tls": "off", "admin.security": "open",
		}})
		if err != nil {
			t.Fatal(err)
		}
		if err := AdmitUnauthenticated(cfg, c.from, false); (err == nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
