package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/localsocket"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// Ready returns the command 'chronik ready'.
func Ready() *cobra.Command {
	var n localNode
	c := &cobra.Command{
		Use: "ready", Short: "print whether the node on this machine serves clients; exit code 1 if it does not",
		Long: "Print whether the node on this machine serves clients. This is the health check of the container " +
			"image. It needs no credentials. The node stays ready while a minority of the other nodes is down.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			n.adminAddr, _ = config.Plain(os.Getenv("CHRONIK_ADMIN_LISTEN")) // no node starts with a wrong value
			return n.ask(c, http.MethodGet, "/readyz", "ready")
		},
	}
	n.register(c, 0)
	return c
}

// Advertise returns the command 'chronik advertise'.
func Advertise() *cobra.Command {
	var n localNode
	var adminAddr string
	c := &cobra.Command{
		Use: "advertise HOST:PORT", Short: "tell the node in this container the address of its published port",
		Long: "Tell the node in this container by which address clients reach its port for Kafka. It lasts until the " +
			"node stops. Only a single node without kafka.advertised accepts it. The command waits until the node " +
			"is ready. An address may be the output of 'docker port': 0.0.0.0 and [::] mean 127.0.0.1.",
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			kafkaAddr, err := publishedAddress(strings.Join(args, " "))
			if err != nil {
				return err
			}
			if adminAddr, err = publishedAddress(adminAddr); err != nil {
				return err
			}
			path := "/advertise?" + url.Values{"kafka": {kafkaAddr}, "admin": {adminAddr}}.Encode()
			done := "clients are sent to " + kafkaAddr
			if adminAddr != "" {
				done += ", and the admin address is " + adminAddr
			}
			return n.ask(c, http.MethodPost, path, done)
		},
	}
	n.register(c, time.Minute)
	c.Flags().StringVar(&adminAddr, "admin", "",
		"the address of the published admin port, host:port; commands like 'chronik status' need it")
	return c
}

// everyHost matches the beginning of an address that is published at all addresses of the host.
var everyHost = regexp.MustCompile(`^(0\.0\.0\.0|\[::\]|::):`)

// publishedAddress returns the address for clients. text is an address, or the output of 'docker port', which has a
// further line for IPv6. The node checks the result.
func publishedAddress(text string) (string, error) {
	all := strings.Fields(text)
	if len(all) > 1 {
		all = slices.DeleteFunc(all, func(a string) bool {
			return strings.HasPrefix(a, "[::]:") || strings.HasPrefix(a, ":::")
		})
		if len(all) != 1 {
			return "", ui.Usagef("give one address as HOST:PORT, not %q", text)
		}
	}
	return everyHost.ReplaceAllString(strings.Join(all, ""), "127.0.0.1:"), nil
}

// localNode is the node that has a data directory on this machine.
type localNode struct {
	dir  string
	wait time.Duration
	// adminAddr is asked if the socket cannot be opened, because some volumes have no sockets. It may be empty.
	adminAddr string
}

func (n *localNode) register(c *cobra.Command, wait time.Duration) {
	c.Flags().StringVar(&n.dir, "data-dir", "", "the node's data directory; default: CHRONIK_NODE_DATA_DIR, then data")
	ui.DurationVar(c.Flags(), &n.wait, "wait", wait, "how long to wait for the node")
}

// ask repeats a request until the node accepts it or refuses it for good. It prints done if the node accepts it.
func (n *localNode) ask(c *cobra.Command, method, path, done string) error {
	dir, _ := config.Plain(os.Getenv("CHRONIK_NODE_DATA_DIR")) // no node starts with a wrong value
	n.dir = cmp.Or(n.dir, dir, config.Default().Node.DataDir)
	for end := time.Now().Add(n.wait); ; {
		again, err := n.askOnce(c.Context(), method, path)
		if err == nil {
			fmt.Fprintln(c.OutOrStdout(), done)
			return nil
		}
		if !again || time.Now().After(end) || !task.Sleep(c.Context(), 50*time.Millisecond) {
			return err
		}
	}
}

func (n *localNode) askOnce(ctx context.Context, method, path string) (again bool, _ error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://localhost"+path, nil)
	if err != nil {
		return false, err
	}
	client := http.Client{
		Timeout: connect.AskTimeout, Transport: &http.Transport{DialContext: n.dial, DisableKeepAlives: true},
	}
	resp, err := client.Do(req)
	if err != nil {
		return true, hint.With(fmt.Errorf("no node answers at its socket in %s: %w", n.dir, errors.Unwrap(err)),
			"run this beside the node, as its user; --data-dir names its data directory")
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode == http.StatusOK {
		return false, nil
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<16)) // the status decides
	refusal := adminapi.ErrorOf(resp, body)
	if refusal.Code == adminapi.Unavailable {
		return true, errors.New("the node is not ready: " + refusal.Text)
	}
	return false, refusal
}

func (n *localNode) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := localsocket.Dial(n.dir, localsocket.Control)(ctx, network, addr)
	if errors.Is(err, os.ErrNotExist) && n.adminAddr != "" {
		return (&net.Dialer{}).DialContext(ctx, "tcp", n.adminAddr)
	}
	return conn, err
}
