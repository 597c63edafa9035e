package connect

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/security/clientconfig"
)

// http2Preface gets a telling response from each port of a node that is not for Kafka clients. Kafka's first request
// gets none: an HTTP server waits for the end of a line, and the Raft port closes the connection.
const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// explainWrongPort returns an error that says what answers at a bootstrap address, if that is no broker. Otherwise it
// returns nil.
func explainWrongPort(ctx context.Context, err error) error {
	failure, ok := errors.AsType[*bootstrapError](err)
	if !ok {
		return nil
	}
	for i, service := range task.Map(failure.listening, func(addr string) string { return identify(ctx, addr) }) {
		if service != "" {
			err := fmt.Errorf("%s is not a broker's address: %s answers there", failure.listening[i], service)
			return hint.With(err, "use the address for Kafka clients (kafka.listen, usually port 9092); commands "+
				"find the admin API and the schema registry through it")
		}
	}
	return nil
}

// bootstrapError is the error of a client that no bootstrap address has answered.
type bootstrapError struct {
	error
	// listening has the addresses that have accepted a connection, and may speak another protocol.
	listening []string
}

func (e *bootstrapError) Unwrap() error { return e.error }

// mayBeOtherProtocol reports whether the first request of a connection has failed as it would at another service.
func mayBeOtherProtocol(err error) bool {
	_, closed := errors.AsType[*kgo.ErrFirstReadEOF](err)
	op, network := errors.AsType[*net.OpError](err)
	if network && op.Op == "dial" {
		_, handshake := errors.AsType[*net.OpError](op.Err) // see dialWith
		return handshake || clientconfig.NotTLS(err) || errors.Is(err, io.EOF)
	}
	return closed || network || errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(kafkaerr.Typed(err), kafkaerr.ErrConnectionDied)
}

// identify returns the service at an address, or "" if it may be a broker. It sends no credentials.
func identify(ctx context.Context, addr string) string {
	const timeout = time.Second
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }() // the response has been read
	_, err = io.WriteString(conn, http2Preface)
	if err != nil || conn.SetDeadline(time.Now().Add(timeout)) != nil {
		return ""
	}

	r := bufio.NewReader(io.LimitReader(conn, 16<<10))
	const settingsOfConnection = "\x04\x00\x00\x00\x00\x00" // the type, flags and stream of HTTP/2's first frame
	if head, err := r.Peek(9); err == nil && string(head[3:]) == settingsOfConnection {
		return "the Raft port of a node (raft.listen), or another HTTP/2 server,"
	}
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		return ""
	}
	defer func() { _ = resp.Body.Close() }() // only the header matters
	switch {
	case resp.Header.Get(adminapi.NodeHeader) != "":
		return "the admin API of a node (admin.listen)"
	case strings.Contains(resp.Header.Get("Content-Type"), "schemaregistry"):
		return "a schema registry"
	}
	return "an HTTP server"
}
