package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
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
			n.AdminAddr, _ = config.Plain(os.Getenv("CHRONIK_ADMIN_LISTEN")) // no node starts with a wrong value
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
	connect.Control
	wait time.Duration
}

func (n *localNode) register(c *cobra.Command, wait time.Duration) {
	n.Register(c)
	ui.DurationVar(c.Flags(), &n.wait, "wait", wait, "how long to wait for the node")
}

// ask repeats a request until the node accepts it or refuses it for good. It prints done if the node accepts it.
func (n *localNode) ask(c *cobra.Command, method, path, done string) error {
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
	_, err := n.Ask(ctx, method, path, connect.AskTimeout)
	code := adminapi.CodeOf(err)
	if code == adminapi.Unavailable {
		return true, errors.New("the node is not ready: " + err.Error())
	}
	return code == "", err
}
