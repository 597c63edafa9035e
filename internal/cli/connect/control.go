package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/localsocket"
	"chronik/internal/client/adminapi"
)

// maxControlAnswer leaves room for an answer that names each partition of a node.
const maxControlAnswer = 64 << 20

// Control is the control socket of the node that has a data directory on this machine.
type Control struct {
	dir string
	// AdminAddr is asked if the socket cannot be opened, because some volumes have no sockets. It may be empty.
	AdminAddr string
}

// Register adds the flag --data-dir.
func (s *Control) Register(c *cobra.Command) {
	c.Flags().StringVar(&s.dir, "data-dir", "", "the node's data directory; default: CHRONIK_NODE_DATA_DIR, then data")
}

func (s *Control) dataDir() string {
	dir, _ := config.Plain(os.Getenv("CHRONIK_NODE_DATA_DIR")) // no node starts with a wrong value
	return cmp.Or(s.dir, dir, config.Default().Node.DataDir)
}

// Ask sends one request, and returns the body of the answer. A refusal of the node is an *adminapi.Error.
func (s *Control) Ask(ctx context.Context, method, path string, timeout time.Duration) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://localhost"+path, nil)
	if err != nil {
		return nil, err
	}

	client := http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: s.dial, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, hint.With(fmt.Errorf("no node answers at its socket in %s: %w", s.dataDir(), errors.Unwrap(err)),
			"run this beside the node, as its user; --data-dir names its data directory")
	}
	defer func() { _ = resp.Body.Close() }()

	body, err := io.ReadAll(io.LimitReader(resp.Body, maxControlAnswer))
	if resp.StatusCode != http.StatusOK {
		return nil, adminapi.ErrorOf(resp, body)
	}
	return body, err
}

func (s *Control) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := localsocket.Dial(s.dataDir(), localsocket.Control)(ctx, network, addr)
	if errors.Is(err, os.ErrNotExist) && s.AdminAddr != "" {
		return (&net.Dialer{}).DialContext(ctx, "tcp", s.AdminAddr)
	}
	return conn, err
}
