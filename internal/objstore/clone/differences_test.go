package clone

import (
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
)

func TestGapsOfPartitionsWithUnknownEnds(t *testing.T) {
	backup := func(hour int, end int64) *layout.Manifest {
		at := time.Date(2026, 1, 1, hour, 0, 0, 0, time.UTC)
		return &layout.Manifest{Info: layout.Info{CreatedAt: at, NextOffset: end}}
	}
	s := source{topic: &metadata.Topic{Name: "t"}, backups: []*layout.Manifest{backup(9, 7), nil, nil, backup(8, 5)}}
	var out api.Cloned
	s.nameGaps(&out)
	want := `these partitions of t have no backup, so they come back empty, whatever records they had: 1, 2
the backup of t-3 may lack records after 2026-01-01T08:00:00Z, from offset 5 on
the backup of t-0 may lack records after 2026-01-01T09:00:00Z, from offset 7 on`
	if got := strings.Join(out.Gaps, "\n"); got != want {
		t.Error(got)
	}
	if CheckWhole(&out) == nil {
		t.Error("partitions without a backup are no loss")
	}
}
