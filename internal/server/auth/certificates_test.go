package auth

import (
	"fmt"
	"testing"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/security/certs"
	"chronik/internal/security/certs/certstest"
)

// 'config check' refuses a certificate that lacks an advertised name.
func TestCertificateWithoutAdvertisedName(t *testing.T) {
	ca := certstest.New(t)
	cert, key := ca.Node(1, "a.example.com")
	old, oldKey := ca.Issue("old", certs.Request{
		Node:  1,
		Names: []string{"a.example.com"},
		From:  time.Now().Add(-48 * time.Hour),
		Until: time.Now().Add(-time.Hour),
	})
	for name, tc := range map[string]struct {
		flags map[string]string
		valid bool
	}{
		"good": {map[string]string{"kafka.advertised": "a.example.com", "tls.cert": cert, "tls.key": key}, true},
		"missing name": {
			map[string]string{"kafka.advertised": "b.example.com", "tls.cert": cert, "tls.key": key},
			false,
		},
		"own files": {map[string]string{
			"kafka.security":  "plaintext",
			"kafka.listeners": fmt.Sprintf("o=ssl://127.0.0.1:1?advertised=b.example.com&cert=%s&key=%s", cert, key),
		}, false},
		"expired": {
			map[string]string{"kafka.advertised": "a.example.com", "tls.cert": old, "tls.key": oldKey}, false,
		},
		"no file": {map[string]string{"tls.cert": "none.crt", "tls.key": key}, false},
		"bad rule": {
			map[string]string{
				"kafka.advertised": "a.example.com", "tls.cert": cert, "tls.key": key,
				"auth.principal": "x",
			}, false,
		},
	} {
		flags := map[string]string{"kafka.security": "ssl"}
		for k, v := range tc.flags {
			flags[k] = v
		}
		cfg, err := config.Load(config.LoadOptions{Flags: flags})
		if err != nil {
			t.Fatal(err)
		}
		_, err = CheckCertificates(cfg)
		if tc.valid {
			testkit.NoErr(t, err)
			continue
		}
		testkit.GoldenErr(t, name, err, testkit.MaskTimes,
			testkit.MaskPattern(`\w+ (none\.crt): .*`, "$1: <error of the system>"))
	}
}
