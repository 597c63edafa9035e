//go:build integration

package connect

import (
	"io"
	"net"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func TestIdentifyService(t *testing.T) {
	for response, want := range map[string]string{
		"\x00\x00\x00\x04\x00\x00\x00\x00\x00":                                                   "the Raft port",
		"HTTP/1.1 400 Bad Request\r\nChronik-Node: 1\r\n\r\n":                                    "the admin API",
		"HTTP/1.1 404 Not Found\r\nContent-Type: application/vnd.schemaregistry.v1+json\r\n\r\n": "a schema registry",
		"HTTP/1.1 400 Bad Request\r\n\r\n":                                                       "an HTTP server",
		"":                                                                                       "",
	} {
		l := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
		go func() {
			if conn, err := l.Accept(); err == nil {
				_, _ = io.ReadFull(conn, make([]byte, len(http2Preface)))
				_, _ = io.WriteString(conn, response)
				_ = conn.Close()
			}
		}()
		if got := identify(t.Context(), l.Addr().String()); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", response, got, want)
		}
		testkit.NoErr(t, l.Close())
	}
}
