package snapshot

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/layout"
)

// shownBackup is the output of 'chronik snapshot describe'.
type shownBackup struct {
	Object         string      `json:"object"`
	Cluster        string      `json:"cluster"`
	RaftGroup      string      `json:"group"`
	RaftGroupID    uint64      `json:"group_id"`
	Topic          string      `json:"topic"`
	TopicID        string      `json:"topic_id"`
	Partition      int32       `json:"partition"`
	Index          uint64      `json:"index"`
	Term           uint64      `json:"term"`
	LeaderTerm     uint64      `json:"leader_term"`
	Node           int32       `json:"node"`
	CreatedAt      time.Time   `json:"created_at"`
	LogStartOffset int64       `json:"log_start_offset"` // -1 if the group is not a partition
	NextOffset     int64       `json:"next_offset"`      // -1 if the group is not a partition
	Bytes          int64       `json:"bytes"`
	Objects        int         `json:"objects"`
	Files          []shownFile `json:"files"`
}

type shownFile struct {
	Name    string `json:"name"`
	Bytes   int64  `json:"bytes"`
	Extents int    `json:"extents"`
}

func newShow() *cobra.Command {
	var s StoreFlags
	var l ui.Listing
	var index uint64
	c := &cobra.Command{
		Use: "describe GROUP", Short: "show the content of a backup in the object store", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			cl, err := s.Open(c.Context())
			if err != nil {
				return err
			}
			g, err := groupNamed(c.Context(), cl, args[0])
			if err != nil {
				return err
			}
			refs, err := snapshotsOf(c.Context(), cl, g, index)
			if err != nil {
				return err
			}
			m, err := cl.Manifest(c.Context(), refs[0])
			if err != nil {
				return hint.With(err, "--index selects an older backup; 'chronik snapshot list' shows them")
			}
			return printBackup(c.OutOrStdout(), &l, refs[0], m)
		},
	}
	s.Register(c)
	l.Register(c)
	c.Flags().Uint64Var(&index, "index", 0, "the backup at this index; default: the newest")
	return c
}

func printBackup(w io.Writer, l *ui.Listing, r layout.Ref, m *layout.Manifest) error {
	v := shownBackup{
		Object:         r.Object,
		Cluster:        m.Cluster,
		RaftGroup:      m.Name,
		RaftGroupID:    uint64(m.RaftGroup),
		Topic:          m.Topic,
		TopicID:        m.TopicID,
		Partition:      m.Partition,
		Index:          uint64(m.Index),
		Term:           uint64(m.Term),
		LeaderTerm:     uint64(m.LeaderTerm),
		Node:           int32(m.Node),
		CreatedAt:      m.CreatedAt,
		LogStartOffset: m.LogStartOffset,
		NextOffset:     m.NextOffset,
		Bytes:          m.Bytes(),
		Objects:        len(m.Objects),
	}
	for i := range m.Files {
		v.Files = append(v.Files, shownFile{m.Files[i].Name, m.Files[i].Size, len(m.Files[i].Extents)})
	}
	if l.AsJSON() {
		return ui.PrintJSON(w, v)
	}
	rows := [][]string{
		{"object", v.Object},
		{"cluster", v.Cluster},
		{"group", fmt.Sprintf("%s (%d)", v.RaftGroup, v.RaftGroupID)},
		{"index", fmt.Sprintf("%d, term %d", v.Index, v.Term)},
		{"uploaded by", fmt.Sprintf("node %d, leader in term %d", v.Node, v.LeaderTerm)},
		{"created", v.CreatedAt.Format(time.RFC3339)},
	}
	if v.NextOffset >= 0 {
		rows = append(rows, []string{"offsets", fmt.Sprintf("%d to before %d", v.LogStartOffset, v.NextOffset)})
	}
	rows = append(rows, []string{
		"bytes",
		fmt.Sprintf("%d in %s, from %s", v.Bytes, ui.Counted(len(v.Files), "file"), ui.Counted(v.Objects, "object")),
	})
	for _, f := range v.Files {
		rows = append(rows, []string{"", fmt.Sprintf("%12d  %s", f.Bytes, f.Name)})
	}
	return ui.Table(w, []string{"SNAPSHOT", ""}, rows)
}
