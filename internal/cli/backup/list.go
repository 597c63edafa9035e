package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cli/snapshot"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/catalog"
	"chronik/internal/objstore/layout"
)

const listLong = "List the clusters in the object store. With a topic or --cluster, list the topics and the " +
	"recovery points of one cluster.\n\n" + readsStore

func newList() *cobra.Command {
	var s snapshot.StoreFlags
	var l ui.Listing
	c := &cobra.Command{
		Use: "list [TOPIC]", Short: "list the clusters in the object store, or their topics and recovery points",
		Long: listLong, Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 && s.ClusterID == "" {
				return listClusters(c, &s, &l)
			}
			content, err := readContent(c.Context(), &s, args)
			if err != nil {
				return err
			}
			if l.AsJSON() {
				return ui.PrintJSON(c.OutOrStdout(), content)
			}
			return content.print(c.OutOrStdout())
		},
	}
	s.Register(c)
	l.Register(c)
	return c
}

// listedCluster is a row of 'chronik backup list'.
type listedCluster struct {
	catalog.Cluster
	layout.Usage
	This bool `json:"this_cluster"`
}

func listClusters(c *cobra.Command, s *snapshot.StoreFlags, l *ui.Listing) error {
	ctx := c.Context()
	store, err := s.OpenStore(ctx)
	if err != nil {
		return err
	}
	ids, err := store.Clusters(ctx)
	if err == nil && len(ids) == 0 {
		_, err = s.OpenFolder(ctx) // it names the causes
	}
	if err != nil {
		return err
	}
	rows, text := []listedCluster{}, [][]string{}
	for _, d := range catalog.Describe(ctx, store, ids) {
		r := listedCluster{Cluster: d, This: s.Running != nil && s.Running.Folder() == layout.FolderOf(d.ID)}
		folder, err := store.Cluster(d.ID)
		if err == nil {
			r.Usage, err = folder.Usage(ctx)
		}
		if err != nil {
			return err
		}
		state := ui.Either(time.Since(r.LastWrite) < catalog.Quiet, "may run", "stopped")
		rows, text = append(rows, r), append(text, []string{
			d.ID, ui.Either(r.This, "this one", state), layout.LocalText(d.Newest), ui.Size(r.Bytes), d.TopicsText(),
			d.OriginText(),
		})
		if d.Problem != "" {
			ui.Warn(c.ErrOrStderr(), d.Problem)
		}
	}
	if s.Running != nil && !slices.Contains(ids, s.Running.Folder()) {
		ui.Warn(c.ErrOrStderr(), fmt.Sprintf("%s has no backup of this cluster, %s", store, s.Running.Folder()))
	}
	return l.Print(c.OutOrStdout(), map[string]any{"object_store": store.String(), "clusters": rows},
		[]string{"CLUSTER", "STATE", "NEWEST BACKUP", "SIZE", "TOPICS", "RESTORED FROM"}, text)
}

// content is the output of 'chronik backup list' for one cluster.
type content struct {
	Cluster string            `json:"cluster"`
	Topics  []api.BackupTopic `json:"topics"`
	Points  []pointRange      `json:"points_in_time"`
}

// pointRange is a series of recovery points at equal distances.
type pointRange struct {
	From         time.Time `json:"from"`
	To           time.Time `json:"to"`
	EverySeconds float64   `json:"every_seconds"`
	Complete     bool      `json:"complete"`
}

func readContent(ctx context.Context, s *snapshot.StoreFlags, args []string) (*content, error) {
	folder, err := s.OpenFolder(ctx)
	if err != nil {
		return nil, err
	}
	all, err := folder.Topics(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := chooseTopics(folder, all, args)
	if err != nil {
		return nil, err
	}
	exists, err := existing(ctx, folder, s.Running)
	if err != nil {
		return nil, err
	}
	out := &content{Cluster: folder.Name(), Topics: catalog.ListTopics(topics, exists), Points: []pointRange{}}
	points, err := folder.RecoveryPoints(ctx)
	if err != nil {
		return nil, err
	}
	ofTopics, listed := groupsOf(all), groupsOf(topics)
	err = folder.CountLosses(ctx, points, func(g ident.RaftGroupID) bool { return listed[g] || !ofTopics[g] })
	for _, r := range points.Ranges() {
		out.Points = append(out.Points, pointRange{r.From, r.To, r.Every.Seconds(), r.Missing == 0})
	}
	return out, err
}

func groupsOf(topics []layout.StoredTopic) map[ident.RaftGroupID]bool {
	groups := map[ident.RaftGroupID]bool{}
	for _, t := range topics {
		for _, p := range t.Parts {
			groups[p.RaftGroup] = true
		}
	}
	return groups
}

// topicsIn returns the topics in a folder that args choose.
func topicsIn(ctx context.Context, folder *layout.Cluster, args []string) ([]layout.StoredTopic, error) {
	all, err := folder.Topics(ctx)
	if err != nil {
		return nil, err
	}
	return chooseTopics(folder, all, args)
}

// chooseTopics chooses among all topics of a folder. If args has a name or an id, there must be a topic with it.
func chooseTopics(folder *layout.Cluster, all []layout.StoredTopic, args []string) ([]layout.StoredTopic, error) {
	if len(args) == 0 {
		return all, nil
	}
	topics := slices.DeleteFunc(slices.Clone(all), func(t layout.StoredTopic) bool {
		return t.Name != args[0] && t.ID != args[0]
	})
	if len(topics) == 0 {
		missing := api.Errorf(api.ErrNotFound, "cluster %s has no backup of a topic %s", folder.Name(), args[0])
		return nil, hint.With(missing, "'chronik backup list --cluster "+folder.Name()+"' shows its topics, and "+
			"'chronik backup list' the other clusters")
	}
	return topics, nil
}

// existing returns a function that reports whether the cluster of a folder has a topic, or had it at its end.
func existing(
	ctx context.Context, folder *layout.Cluster, running *api.Cluster,
) (func(layout.StoredTopic) bool, error) {
	if running != nil && running.Folder() == folder.ID() {
		ids := map[string]bool{}
		for _, t := range running.Topics {
			ids[t.ID] = true
		}
		return func(t layout.StoredTopic) bool { return ids[t.ID] }, nil
	}
	img, err := catalog.Metadata(ctx, folder)
	if err != nil {
		return nil, err
	}
	return catalog.ExistsIn(img), nil
}

func (c *content) print(w io.Writer) error {
	var topics, points [][]string
	for _, t := range c.Topics {
		topics = append(topics, []string{
			t.Topic, fmt.Sprint(t.Partitions), fmt.Sprint(t.Records), layout.LocalText(t.Newest),
			ui.Either(t.Deleted, "deleted", "-"), t.ID,
		})
	}
	for _, p := range c.Points {
		points = append(points, []string{
			layout.LocalText(p.From), layout.LocalText(p.To),
			ui.Either(p.EverySeconds == 0, "-", ui.ShortTime(p.EverySeconds)),
			ui.Either(p.Complete, "complete", "incomplete"),
		})
	}
	err := ui.Table(w, []string{"TOPIC", "PARTITIONS", "RECORDS", "NEWEST BACKUP", "STATE", "ID"}, topics)
	fmt.Fprintf(w, "\nrecovery points of cluster %s:\n", c.Cluster)
	return cmp.Or(err, ui.Table(w, []string{"FROM", "TO", "EVERY", "STATE"}, points))
}
