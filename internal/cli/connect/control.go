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

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/localsocket"
	"chronik/internal/client/adminapi"
)

// maxControlAnswer leaves room for an answer that names each partition of a node.
const maxControlAnswer = 64 << 20

// Control is the control socket of the node that has a data directory on this machine.
type Control struct {
	// Dir is the data directory. Empty means CHRONIK_NODE_DATA_DIR, or else the default of node.data_dir.
	Dir string
	// AdminAddr is asked if the socket cannot be opened, because some volumes have no sockets. It may be empty.
	AdminAddr string
}

// Register adds the flag --data-dir.
func (s *Control) Register(c *cobra.Command) {
	c.Flags().StringVar(&s.Dir, "data-dir", "", "the node's data directory; default: CHRONIK_NODE_DATA_DIR, then data")
}

func (s *Control) dataDir() string {
	dir, _ := config.Plain(os.Getenv("CHRONIK_NODE_DATA_DIR")) // no node starts with a wrong value
	return cmp.Or(s.Dir, dir, config.Default().Node.DataDir)
}

// Ask sends one request, and returns the body of the answer. A refusal of the node is an *adminapi.Error.
func (s *Control) Ask(ctx context.Context, method, path string, timeout time.Duration) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://localhost"+path, nil)
	if err != nil {
		return nil, err
	}

	resp, err := s.client(timeout).Do(req)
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

// AskLocal sends an operation of the admin API that the control socket has, too. Only ctx limits its time.
func AskLocal[A any](ctx context.Context, s *Control, req adminapi.Request[A]) (A, error) {
	answer, err := adminapi.Call(ctx, adminapi.Client{Node: api.Node{Admin: "localhost"}, Do: s.client(0).Do}, req)
	if err != nil && adminapi.CodeOf(err) == "" {
		cause := cmp.Or(errors.Unwrap(err), err) // without the host name, which only stands for the socket
		err = hint.With(fmt.Errorf("no node answers at its socket in %s: %w", s.dataDir(), cause),
			"run this beside the node, as its user or as root; --local names its data directory")
	}
	return answer, err
}

func (s *Control) client(timeout time.Duration) *http.Client {
	return &http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: s.dial, DisableKeepAlives: true}}
}

func (s *Control) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := localsocket.Dial(s.dataDir(), localsocket.Control)(ctx, network, addr)
	if errors.Is(err, os.ErrNotExist) && s.AdminAddr != "" {
		return (&net.Dialer{}).DialContext(ctx, "tcp", s.AdminAddr)
	}
	return conn, err
}
