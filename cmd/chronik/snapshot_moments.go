package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/layout"
)

// listMoments returns the moments in the object store of --from, or in that of the running cluster.
func listMoments(ctx context.Context, s *archiveFlags) (ms api.Moments, _ error) {
	if s.from != "" {
		_, cl, err := s.open(ctx)
		if err != nil {
			return ms, err
		}
		return backup.MomentsIn(ctx, cl)
	}
	cl, err := s.b.cluster(ctx)
	if err != nil {
		return ms, err
	}
	ctx, cancel := context.WithTimeout(ctx, momentsTimeout)
	defer cancel()
	err = askJSON(ctx, http.MethodGet, askStores(ctx, cl)[0].node, "/v1/snapshots/moments", &ms)
	return ms, err
}

// momentsTimeout is a little longer than a node waits for the object store.
const momentsTimeout = 25 * time.Second

var momentColumns = []string{"FROM", "TO", "EVERY", "MISSING GROUPS"}

func momentRows(ms api.Moments) (rows [][]string) {
	for _, r := range ms.Moments {
		every := time.Duration(r.EverySeconds * float64(time.Second))
		rows = append(rows, []string{
			layout.MomentText(r.From), layout.MomentText(r.To), either(every == 0, "-", every.String()),
			either(r.MissingGroups == 0, "-", fmt.Sprintf("up to %d", r.MissingGroups)),
		})
	}
	return rows
}

// printMomentsAside prints the moments after the list of snapshots. They go to w, the standard error, because scripts
// expect only snapshots in the standard output.
func printMomentsAside(w io.Writer, ms api.Moments) error {
	if len(ms.Moments) == 0 {
		return nil
	}
	fmt.Fprintln(w, "\nMoments that --at can restore:")
	return table(w, momentColumns, momentRows(ms))
}
