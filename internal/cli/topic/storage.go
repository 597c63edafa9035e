package topic

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/topicconfig"
)

// askStorage returns where the records of a topic are, or nil if the cluster has no object store. The answer needs an
// admin address, so its absence is an error only for a tiered topic.
func askStorage(
	ctx context.Context, b *connect.Bootstrap, kafka *operate.Cluster, t *adminapi.TopicDetail,
) (*api.TopicStorage, error) {
	tiered := slices.ContainsFunc(t.Configs, func(c adminapi.Config) bool {
		return c.Name == topicconfig.RemoteStorage && c.Value == "true"
	})
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	if !tiered && !kafka.HasObjectStore(ctx) {
		return nil, nil
	}
	s, err := storageOf(ctx, b, t.Topic)
	if err != nil && !tiered {
		return nil, nil
	}
	return s, err
}

// storageOf asks an admin address where the records of a topic are.
func storageOf(ctx context.Context, b *connect.Bootstrap, topic string) (*api.TopicStorage, error) {
	cl, err := b.Outline(ctx)
	if err != nil {
		return nil, err
	}
	n := cl.NodeByID(cl.Node)
	if n == nil {
		return nil, fmt.Errorf("node %d does not know the cluster yet", cl.Node)
	}
	s, err := connect.Get(ctx, *n, adminapi.GetTopicStorage{Topic: topic})
	if err != nil {
		return nil, err
	}
	return &s, nil
}

// printStorage prints where the records of a topic are, and their price. s may be nil.
func printStorage(w io.Writer, s *api.TopicStorage) error {
	if s == nil {
		return nil
	}
	fmt.Fprintln(w)
	if s.Tiered || s.RemoteBytes > 0 {
		if err := printPartitionStorage(w, s.Partitions); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	n := s.Requests
	fmt.Fprintf(w, "on disk: %s, in all replicas %s\n", ui.Size(s.DiskBytes), ui.Size(s.AllDiskBytes))
	if s.StaysLocal != "" {
		fmt.Fprintf(w, "nothing is to upload: %s\n", s.StaysLocal)
	}
	fmt.Fprintf(w, "only in the object store: %s, %s a month at list prices, without backups\n", ui.Size(s.RemoteBytes),
		dollars(s.MonthlyDollars))
	fmt.Fprintf(w, "requests since the nodes started: %d (%d get, %d put, %d copy, %d list, %d delete), %s\n",
		n.Requests(), n.Get, n.Put, n.Copy, n.List, n.Delete, dollars(s.RequestDollars))
	if o := s.Origin; o != nil {
		source := cmp.Or(o.Topic, fmt.Sprintf("topic %s of cluster %s", o.TopicID, o.ClusterID))
		fmt.Fprintf(w, "unfinished copy of %s as of %s: %s\n", source, ui.RecoveryPointText(o.At),
			ui.Either(s.CloneLeftBytes > 0, ui.Size(s.CloneLeftBytes)+" left", "its end is not confirmed yet"))
	}
	if len(s.Silent) > 0 {
		fmt.Fprintf(w, "these figures lack the nodes that do not answer: %s\n", ui.NodeList(s.Silent))
	}
	return nil
}

func printPartitionStorage(w io.Writer, all []api.PartitionStorage) error {
	var rows [][]string
	for _, p := range all {
		waiting, cloning := cmp.Or(p.Waiting, &api.Waiting{}), cmp.Or(p.Cloning, &api.CloneProgress{})
		problem := strings.ReplaceAll(cmp.Or(p.Lost, p.Stalled, cloning.Problem, waiting.Problem), "\n", " ")
		rows = append(rows, []string{
			fmt.Sprint(p.Partition), fmt.Sprint(p.LocalStartOffset), ui.Size(p.DiskBytes), ui.Size(p.RemoteBytes),
			ui.Size(waiting.Bytes), ui.Size(cloning.LeftBytes), ui.OrDash(problem),
		})
	}
	header := []string{"PARTITION", "LOCAL START", "ON DISK", "IN STORE", "TO UPLOAD", "TO COPY", "PROBLEM"}
	return ui.Table(w, header, rows)
}

// dollars writes a price in US dollars. Small ones get more digits.
func dollars(price float64) string {
	switch {
	case price == 0 || price >= 0.1:
		return fmt.Sprintf("$%.2f", price)
	case price < 0.0001:
		return "less than $0.0001"
	}
	return fmt.Sprintf("$%.4f", price)
}
