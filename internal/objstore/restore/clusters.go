package restore

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
)

// choose finds the cluster in the archive.
func (r *restorer) choose(ctx context.Context) (err error) {
	a := r.o.Archive
	ids, err := a.Clusters(ctx)
	if err != nil {
		return err
	}
	from := r.o.From
	switch {
	case from == "" && len(ids) == 1:
		from = ids[0]
	case len(ids) == 0:
		return &hint.Error{
			Msg:  fmt.Sprintf("%s holds no backups", a),
			Hint: "is it the object_store.url that the cluster had?",
		}
	case from == "":
		return &hint.Error{
			Msg: fmt.Sprintf("%s holds %d clusters:\n%s", a, len(ids), DescribeClusters(ctx, a, ids)),
			Hint: "--cluster says which. A cluster that was restored for a drill may have the newest backup, but " +
				"only old records",
		}
	case !slices.Contains(ids, from):
		return &hint.Error{
			Msg:  fmt.Sprintf("%s holds no cluster %s, but these:\n%s", a, from, DescribeClusters(ctx, a, ids)),
			Hint: "--cluster says which",
		}
	}
	r.from, err = a.Cluster(from)
	return err
}

// DescribeClusters returns a table with the facts by which an operator chooses among the clusters in an object store.
// The newest backup comes first.
func DescribeClusters(ctx context.Context, a *layout.Store, ids []string) string {
	all := make([]folder, len(ids))
	for i, id := range ids {
		all[i] = folder{id: id, topics: "-", origin: "-"}
		if err := all[i].read(ctx, a); err != nil {
			all[i].origin = "unknown: " + err.Error()
		}
	}
	slices.SortStableFunc(all, func(x, y folder) int { return y.newest.Compare(x.newest) })
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "CLUSTER\tNEWEST BACKUP\tTOPICS\tRESTORED FROM")
	for _, f := range all {
		fmt.Fprintf(w, "\n%s\t%s\t%s\t%s", f.id, dateText(f.newest), f.topics, f.origin)
	}
	_ = w.Flush() // a Builder does not fail
	return text.String()
}

func dateText(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return layout.RestorePointText(t.Truncate(time.Second))
}

// folder is a row of DescribeClusters.
type folder struct {
	id, topics, origin string
	newest             time.Time
}

func (f *folder) read(ctx context.Context, a *layout.Store) error {
	c, err := a.Cluster(f.id)
	if err != nil {
		return err
	}
	if f.newest, err = newestBackup(ctx, c); err != nil {
		return err
	}
	m, err := c.NewestComplete(ctx, ident.MetaRaftGroup)
	if err != nil {
		return err
	}
	blob, err := c.State(ctx, m)
	if err != nil {
		return err
	}
	img, err := metadata.ReadImage(bytes.NewReader(blob))
	if err != nil {
		return err
	}
	parents, err := layout.Parents(ctx, c)
	f.topics, f.origin = topicsText(img), originText(parents, img)
	return err
}

// newestBackup returns the last restore point of a cluster. Without restore points, it returns the date of the newest
// backup.
func newestBackup(ctx context.Context, c *layout.Cluster) (newest time.Time, _ error) {
	points, err := c.RestorePoints(ctx)
	if err != nil {
		return newest, err
	}
	if len(points) > 0 {
		return points[len(points)-1].At, nil
	}
	groups, err := c.RaftGroups(ctx)
	for _, g := range groups {
		m, err := c.Newest(ctx, g, nil) // the dates of the objects are new if the store was copied
		if err != nil && !isDamage(err) {
			return newest, err
		}
		if err == nil && m.CreatedAt.After(newest) {
			newest = m.CreatedAt
		}
	}
	return newest, err
}

func topicsText(img *metadata.Image) string {
	const shown = 3
	names := topicNames(img)
	switch {
	case len(names) == 0:
		return "0"
	case len(names) > shown:
		return fmt.Sprintf("%d: %s, …", len(names), strings.Join(names[:shown], ", "))
	}
	return fmt.Sprintf("%d: %s", len(names), strings.Join(names, ", "))
}

// originText names the cluster from which another one was made. parents is empty for one that release 0.6.0 has made.
func originText(parents []layout.Parent, img *metadata.Image) string {
	switch {
	case len(parents) > 0 && parents[0].BackupAt.IsZero():
		return fmt.Sprintf("%s, recovered from a disk at %s", parents[0].Cluster, dateText(parents[0].At))
	case len(parents) > 0:
		return fmt.Sprintf("%s as of %s", parents[0].Cluster, dateText(parents[0].BackupAt))
	case len(img.Tiers.Ancestors) > 0:
		return img.Tiers.Ancestors[0]
	}
	return "-"
}
