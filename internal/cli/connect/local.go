package connect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"syscall"

	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
)

// noLocalNode explains why the socket of --local does not answer. A node opens that socket only when it has its
// cluster, but its control socket at once.
func (b *Bootstrap) noLocalNode(cause error) error {
	// The context of the command may have ended while it waited.
	_, err := (&Control{Dir: b.Local}).Ask(context.Background(), http.MethodGet, "/readyz", AskTimeout)
	if adminapi.CodeOf(err) == adminapi.Unavailable {
		return hint.With(fmt.Errorf("the node in %s runs, but does not serve clients yet: %w", b.Local, err),
			"a new cluster needs all nodes of cluster.peers and 'chronik cluster init', and an existing one a majority; "+
				"'chronik ready --wait 1m --data-dir "+b.Local+"' waits for that")
	}

	advice := "--local needs the node.data_dir of a node that runs on this machine"
	switch {
	case errors.Is(cause, fs.ErrPermission):
		advice = "run the command as root, or as the node's user"
	case errors.Is(err, syscall.ECONNREFUSED):
		advice = "the node of this directory does not run: start it"
	}
	return hint.With(fmt.Errorf("no node answers at its socket in %s: %w", b.Local, cause), advice)
}
