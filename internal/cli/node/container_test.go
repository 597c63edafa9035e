//go:build integration

package node

import "testing"

func TestPublishedAddress(t *testing.T) {
	for text, want := range map[string]string{
		"0.0.0.0:42193":                 "127.0.0.1:42193",
		"[::]:42193":                    "127.0.0.1:42193",
		"0.0.0.0:42193\r\n[::]:42194\n": "127.0.0.1:42193",
		"0.0.0.0:42193\n:::42193":       "127.0.0.1:42193",
		"[::]:1 0.0.0.0:2 [::]:2":       "127.0.0.1:2", // from --admin $(docker port ...) without quotes
		"kafka.example.com:1":           "kafka.example.com:1",
		"[::1]:1":                       "[::1]:1",
		"":                              "",
	} {
		if got, err := publishedAddress(text); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"0.0.0.0:1 0.0.0.0:2", "[::]:1 [::]:2", "localhost 1"} {
		if got, err := publishedAddress(text); err == nil {
			t.Errorf("%q is accepted as %q", text, got)
		}
	}
}
