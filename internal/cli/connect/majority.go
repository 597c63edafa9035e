package connect

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// ErrSilentNodes marks the error of a command that lacks the answers of some nodes, and does not know why.
var ErrSilentNodes = errors.New("some nodes have not answered")

// outageErrors are the answers of a broker whose cluster has no majority.
var outageErrors = []error{
	ErrSilentNodes, kerr.RequestTimedOut, kerr.LeaderNotAvailable, kerr.NotLeaderForPartition, kerr.NotEnoughReplicas,
	kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.NotCoordinator, kerr.NotController,
}

// ExplainMajority puts the cause before the error of a command, if a majority of the nodes is missing. The error itself
// depends on the node to which the last request has gone: it may be a timeout, a closed connection or a refused one.
// The question needs no permission, and also works with --local.
func ExplainMajority(c *cobra.Command, err error) error {
	refused := slices.ContainsFunc(outageErrors, func(one error) bool { return errors.Is(err, one) }) ||
		adminapi.CodeOf(err) == adminapi.Unavailable
	if c.Flag("bootstrap") == nil || ui.FlagValue(c, "admin") != "" || (!refused && !mayBeMisdirected(err)) {
		return err
	}

	b := &Bootstrap{Addrs: ui.FlagValue(c, "bootstrap"), Local: ui.FlagValue(c, "local")}
	nodes := b.knownNodes(c.Context())
	var missing []int32
	for _, n := range nodes {
		if !n.Alive {
			missing = append(missing, n.ID)
		}
	}
	if len(missing) == 0 || 2*len(missing) < len(nodes) {
		return err
	}

	return &hint.Error{
		Msg: fmt.Sprintf("no majority: the node that answers cannot reach %d of %d nodes (%s)", len(missing),
			len(nodes), ui.NodeList(missing)),
		Err: err,
		Hint: cmp.Or(hint.Of(err), "start these nodes with their disks, and wipe none; if they run, repair the network "+
			"or ask one of them. 'chronik status' has the details"),
	}
}
