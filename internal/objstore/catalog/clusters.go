package catalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/printable"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
)

// Choose returns the folder that a cluster id or the name of a history stands for. With an empty id, the store must
// have only one cluster.
func Choose(ctx context.Context, s *layout.Store, id string) (*layout.Cluster, error) {
	ids, err := s.Clusters(ctx)
	isOther := func(folder string) bool { return layout.ClusterOf(folder) != layout.ClusterOf(ids[0]) }
	isMeant := func(folder string) bool { return folder == layout.FolderOf(id) || layout.ClusterOf(folder) == id }
	switch {
	case err != nil:
		return nil, err
	case slices.Contains(ids, "groups") && slices.Contains(ids, "nodes"):
		return nil, &hint.Error{
			Msg:  fmt.Sprintf("%s is the folder of one cluster, and not an object store", s),
			Hint: "leave out the last part of the URL, and give it with --cluster",
		}
	case id == "" && len(ids) > 0 && !slices.ContainsFunc(ids, isOther):
		id = layout.ClusterOf(ids[0])
	case len(ids) == 0:
		return nil, &hint.Error{
			Msg:  fmt.Sprintf("%s contains no backups", s),
			Hint: "is it the object_store.url of the cluster, and does this machine reach the same store?",
		}
	case id == "":
		return nil, &hint.Error{
			Err: printable.MultilineError(fmt.Sprintf("%s contains %d clusters:\n%s", s, len(ids), Table(ctx, s, ids))),
			Hint: "--cluster says which. A cluster that was restored for a drill may have the newest backup, but " +
				"only old records",
		}
	case !slices.ContainsFunc(ids, isMeant):
		return nil, &hint.Error{
			Err: printable.MultilineError(fmt.Sprintf("%s contains no cluster %s, but these:\n%s", s,
				layout.FolderOf(id), Table(ctx, s, ids))),
			Hint: "--cluster says which",
		}
	}
	return s.Resolve(ctx, id)
}

// Cluster has the facts by which an operator chooses among the clusters in a store.
type Cluster struct {
	ID     string    `json:"cluster"`
	Newest time.Time `json:"newest_backup,omitzero"`
	Topics []string  `json:"topics"`
	// Origin is the cluster from which this one was made. After a restore by release 0.6.0 it has no dates.
	Origin layout.Parent `json:"restored_from,omitzero"`
	// Problem is the reason why some of the facts are missing.
	Problem string `json:"problem,omitempty"`
}

// Describe returns the facts of the clusters in these folders. The newest backup comes first.
func Describe(ctx context.Context, s *layout.Store, ids []string) []Cluster {
	all := make([]Cluster, len(ids))
	for i, id := range ids {
		all[i] = Cluster{ID: layout.NameAmong(ids, id), Topics: []string{}}
		if err := all[i].read(ctx, s); err != nil {
			all[i].Problem = err.Error()
		}
	}
	slices.SortStableFunc(all, func(x, y Cluster) int { return y.Newest.Compare(x.Newest) })
	return all
}

// Table returns the facts of the clusters as text for a message.
func Table(ctx context.Context, s *layout.Store, ids []string) string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "CLUSTER\tNEWEST BACKUP\tTOPICS\tRESTORED FROM")
	for _, c := range Describe(ctx, s, ids) {
		origin := c.OriginText()
		if c.Problem != "" {
			origin = "unknown: " + c.Problem
		}
		fmt.Fprintf(w, "\n%s\t%s\t%s\t%s", c.ID, layout.LocalText(c.Newest), c.TopicsText(), origin)
	}
	_ = w.Flush() // a Builder does not fail
	return text.String()
}

func (c *Cluster) read(ctx context.Context, s *layout.Store) error {
	folder, err := s.Cluster(c.ID)
	if err != nil {
		return err
	}
	if err := folder.CheckWhole(ctx); err != nil {
		return err
	}
	if c.Newest, err = newestBackup(ctx, folder); err != nil {
		return err
	}
	img, err := Metadata(ctx, folder)
	if err != nil {
		return err
	}
	for t := range img.Topics() {
		c.Topics = append(c.Topics, t.Name)
	}
	parents, err := folder.Parents(ctx)
	if len(parents) > 0 {
		c.Origin = parents[0]
	} else if len(img.Tiers.Ancestors) > 0 {
		c.Origin.Cluster = img.Tiers.Ancestors[0]
	}
	return err
}

// Metadata returns the newest metadata in a folder.
func Metadata(ctx context.Context, folder *layout.Cluster) (*metadata.Image, error) {
	m, err := folder.NewestComplete(ctx, ident.MetaRaftGroup)
	if err != nil {
		return nil, err
	}
	blob, err := folder.State(ctx, m)
	if err != nil {
		return nil, err
	}
	return metadata.ReadImage(bytes.NewReader(blob))
}

// newestBackup returns the last recovery point of a cluster. Without recovery points, it returns the date of the newest
// backup.
func newestBackup(ctx context.Context, c *layout.Cluster) (newest time.Time, _ error) {
	points, err := c.RecoveryPoints(ctx)
	if err != nil {
		return newest, err
	}
	if len(points) > 0 {
		return points[len(points)-1].At, nil
	}
	groups, err := c.RaftGroups(ctx)
	for _, g := range groups {
		m, err := c.NewestInfo(ctx, g) // the dates of the objects are new if the store was copied
		if err != nil && !errors.Is(err, layout.ErrNoBackup) {
			return newest, err
		}
		if err == nil && m.CreatedAt.After(newest) {
			newest = m.CreatedAt
		}
	}
	return newest, err
}

// TopicsText returns the number of the topics, and the first names.
func (c *Cluster) TopicsText() string {
	const shown = 3
	switch n := len(c.Topics); {
	case n == 0 && c.Problem != "":
		return "-"
	case n == 0:
		return "0"
	case n > shown:
		return fmt.Sprintf("%d: %s, …", n, strings.Join(c.Topics[:shown], ", "))
	}
	return fmt.Sprintf("%d: %s", len(c.Topics), strings.Join(c.Topics, ", "))
}

// OriginText names the cluster from which this one was made.
func (c *Cluster) OriginText() string {
	switch p := c.Origin; {
	case p.Cluster == "":
		return "-"
	case p.Branch != nil:
		return fmt.Sprintf("%s, as another history since %s", layout.ExactName(p.Cluster), layout.LocalText(p.At))
	case p.At.IsZero():
		return p.Cluster
	case p.BackupAt.IsZero():
		return fmt.Sprintf("%s, recovered from a disk at %s", p.Cluster, layout.LocalText(p.At))
	}
	return fmt.Sprintf("%s as of %s", c.Origin.Cluster, layout.LocalText(c.Origin.BackupAt))
}
