package restore

import (
	"context"
	"fmt"
	"slices"

	"chronik/internal/objstore/layout"
)

// StaleWarning describes the effect on a restore if the last recovery points are incomplete. It returns "" if that is
// at most the newest one, whose uploads may still run.
func StaleWarning(ctx context.Context, from *layout.Cluster) (string, error) {
	const cause = "'chronik health' names the partitions that do not upload"
	points, err := from.RecentRecoveryPoints(ctx, 1)
	switch i := slices.IndexFunc(points, func(p layout.Recent) bool { return p.Complete }); {
	case i > 1:
		return fmt.Sprintf("no recovery point after %s is complete, so a restore of the cluster takes the offsets "+
			"and transactions of that time for all topics; %s", layout.LocalText(points[i].At), cause), nil
	case i < 0 && len(points) > 1:
		return "no recovery point is complete, so a restore of the cluster may split transactions, and applications " +
			"may skip records; " + cause, nil
	}
	return "", err
}
