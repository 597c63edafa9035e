package snapshot

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/layout"
)

// listRestorePoints returns the restore points in the object store of --from, or in that of the running cluster.
func listRestorePoints(ctx context.Context, s *StoreFlags) (ms api.RestorePoints, _ error) {
	if s.From != "" {
		_, cl, err := s.Open(ctx)
		if err != nil {
			return ms, err
		}
		return backup.RestorePointsIn(ctx, cl)
	}
	cl, err := s.B.Cluster(ctx)
	if err != nil {
		return ms, err
	}
	ctx, cancel := context.WithTimeout(ctx, restorePointsTimeout)
	defer cancel()
	err = connect.AskJSON(ctx, http.MethodGet, askStores(ctx, cl)[0].node, "/v1/snapshots/moments", &ms)
	return ms, err
}

// restorePointsTimeout is a little longer than a node waits for the object store.
const restorePointsTimeout = 25 * time.Second

var restorePointColumns = []string{"FROM", "TO", "EVERY", "MISSING GROUPS"}

func restorePointRows(ms api.RestorePoints) (rows [][]string) {
	for _, r := range ms.RestorePoints {
		every := time.Duration(r.EverySeconds * float64(time.Second))
		rows = append(rows, []string{
			layout.RestorePointText(r.From), layout.RestorePointText(r.To), ui.Either(every == 0, "-", every.String()),
			ui.Either(r.MissingRaftGroups == 0, "-", fmt.Sprintf("up to %d", r.MissingRaftGroups)),
		})
	}
	return rows
}

// printRestorePointsAside prints the restore points after the list of backups. They go to w, the standard error,
// because scripts expect only backups in the standard output.
func printRestorePointsAside(w io.Writer, ms api.RestorePoints) error {
	if len(ms.RestorePoints) == 0 {
		return nil
	}
	fmt.Fprintln(w, "\nMoments that --at can restore:")
	return ui.Table(w, restorePointColumns, restorePointRows(ms))
}
