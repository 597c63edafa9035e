package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/confirm"
	"chronik/internal/cluster/identity"
	"chronik/internal/security/clientconfig"
)

func newConfirm() *cobra.Command {
	c := &cobra.Command{
		Use: "confirm", Short: "tell a cluster that it has moved, or that its disks were put back", Args: cobra.NoArgs,
		Long: "A cluster that finds itself moved, copied or put back deletes nothing and writes to nothing outside, " +
			"until you say which it is. For a copy, use `chronik cluster recover --staging`.",
	}
	c.AddCommand(newConfirmMoved(), newConfirmRestored())
	return c
}

const confirmMovedLong = "Tell a cluster whose nodes all have new addresses that it has moved. Its nodes serve no " +
	"clients until then. The old disks must never start again. Do not confirm a copy: it would delete the tiered " +
	"records of its original, and write to the sources of its mirrors.\n\n" +
	"Start a majority of the nodes. Then run this once, beside one of them and as its user, or name it with --admin."

// movePause is the time between two questions to a node that is starting.
const movePause = 200 * time.Millisecond

func newConfirmMoved() *cobra.Command {
	var local connect.Control
	var admin, client string
	var r ui.Result
	var wait time.Duration
	c := &cobra.Command{
		Use: "moved", Short: "let a cluster start whose nodes all have new addresses", Long: confirmMovedLong,
		Args: cobra.NoArgs,

		// A node that waits does not answer at its Kafka address, so profiles and CHRONIK_BOOTSTRAP select nothing.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
		RunE: func(c *cobra.Command, _ []string) error {
			if strings.Contains(admin, "/") {
				return ui.Usagef("--admin %s: want host:port; --client names the file with the TLS settings", admin)
			}

			ctx := c.Context()
			if client := cmp.Or(client, os.Getenv("CHRONIK_CLIENT")); client != "" && admin != "" {
				file, err := clientconfig.Read(client)
				if err != nil {
					return err
				}
				ctx = connect.WithClientFile(ctx, file)
			}

			got, err := confirmMoved(ctx, &local, admin)
			for end := time.Now().Add(wait); isStarting(err) && time.Now().Before(end) && task.Sleep(ctx, movePause); {
				got, err = confirmMoved(ctx, &local, admin)
			}
			if err != nil {
				return err
			}
			return r.Print(c.OutOrStdout(), got, "%s", ui.Either(got.Waited,
				"confirmed the move: the nodes register their new addresses",
				"nothing to confirm: the cluster knows the address of this node"))
		},
	}
	local.Register(c)
	r.Register(c)
	c.Flags().StringVar(&admin, "admin", "", "ask the node at this admin address, host:port")
	c.Flags().StringVar(&client, "client", "", "with --admin: a client properties file; default: CHRONIK_CLIENT")
	c.MarkFlagsMutuallyExclusive("data-dir", "admin")
	ui.DurationVar(c.Flags(), &wait, "wait", 30*time.Second, "how long to wait for a node that is starting")
	return c
}

func confirmMoved(ctx context.Context, local *connect.Control, admin string) (got adminapi.ConfirmedMove, _ error) {
	if admin != "" {
		ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
		defer cancel()
		return connect.Ask(ctx, api.Node{Admin: admin}, adminapi.ConfirmMoved{})
	}

	body, err := local.Ask(ctx, http.MethodPost, "/confirm-moved", connect.AskTimeout)
	if err != nil {
		return got, err
	}
	return got, json.Unmarshal(body, &got)
}

// isStarting reports whether a node does not answer yet, or has no metadata yet.
func isStarting(err error) bool {
	code := adminapi.CodeOf(err)
	return err != nil && (code == "" || code == adminapi.Unavailable)
}

const confirmRestoredLong = "Tell a cluster that its disks were put back to a snapshot. Its retention stays paused " +
	"until `chronik cluster resume-retention`, as after each restore.\n\n" +
	"A cluster with an object store finds the later history there, and waits for this command. Its backups then " +
	"continue in a new folder. The command is refused while another cluster with this id uses the store.\n\n" +
	"A cluster without an object store cannot notice it. So run the command with --data-dir on each node, before " +
	"its first start."

func newConfirmRestored() *cobra.Command {
	var t target
	var r ui.Result
	var req adminapi.ConfirmRestored
	var dataDir string
	c := &cobra.Command{
		Use: "restored", Short: "tell a cluster that its disks were put back to a snapshot", Long: confirmRestoredLong,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if c.Flags().Changed("data-dir") {
				if dataDir == "" || req.ResumeRetention {
					return ui.Usagef("--data-dir needs a directory, and does not go with --resume-retention")
				}
				if err := noteRestored(dataDir); err != nil {
					return err
				}
				return r.Print(c.OutOrStdout(), map[string]any{"noted": dataDir},
					"noted in %s: the next start pauses retention", dataDir)
			}

			cl, err := t.outline(c.Context())
			if err != nil {
				return err
			}
			got, err := connect.AskAny(c.Context(), cl, req)
			if err != nil {
				return err
			}
			return r.Print(c.OutOrStdout(), got, "%s", restoredText(got))
		},
	}
	t.register(c)
	r.Register(c)
	c.Flags().StringVar(&dataDir, "data-dir", "", "leave a note in the data directory of a stopped node")
	c.Flags().BoolVar(&req.ResumeRetention, "resume-retention", false,
		"do not pause retention; records that have passed it expire at once")
	return c
}

func restoredText(got adminapi.ConfirmedRestore) string {
	text := "confirmed the restore\nusers and ACLs are those of the snapshot: repeat later changes, such as deleted users"
	if got.Folder != "" {
		text += "\nthe backups continue in the folder " + got.Folder
	}
	if got.PausedTopics > 0 {
		text += fmt.Sprintf("\nretention is paused for %s, until 'chronik cluster resume-retention'",
			ui.Counted(got.PausedTopics, "topic"))
	}
	return text
}

// noteRestored leaves the note for the next start of a stopped node.
func noteRestored(dir string) (err error) {
	held, err := identity.Hold(vfs.Default, dir)
	if err == nil {
		defer func() { err = errors.Join(err, held.Close()) }()
		_, err = held.Identity()
	}

	switch {
	case errors.Is(err, identity.ErrInUse):
		return hint.With(err, "the node has started already: repeat the command at once, without --data-dir")
	case errors.Is(err, fs.ErrNotExist):
		return &hint.Error{Msg: dir + " is not a data directory", Hint: "put the snapshot back first"}
	case err != nil:
		return err
	}
	return confirm.WriteNote(vfs.Default, dir)
}
