package connect

import (
	"io"
	"net"
	"strconv"
	"testing"

	"chronik/internal/base/testkit"
)

func TestIdentifyService(t *testing.T) {
	for _, response := range []string{
		"\x00\x00\x00\x04\x00\x00\x00\x00\x00",
		"HTTP/1.1 400 Bad Request\r\nChronik-Node: 1\r\n\r\n",
		"HTTP/1.1 404 Not Found\r\nContent-Type: application/vnd.schemaregistry.v1+json\r\n\r\n",
		"HTTP/1.1 400 Bad Request\r\n\r\n",
		"",
	} {
		l := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
		go func() {
			if conn, err := l.Accept(); err == nil {
				_, _ = io.ReadFull(conn, make([]byte, len(http2Preface)))
				_, _ = io.WriteString(conn, response)
				_ = conn.Close()
			}
		}()
		testkit.Golden(t, strconv.Quote(response), identify(t.Context(), l.Addr().String()))
		testkit.NoErr(t, l.Close())
	}
}
