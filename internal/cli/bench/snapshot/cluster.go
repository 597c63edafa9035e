package snapshot

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/cli/devcluster"
)

// cluster is a temporary cluster of three processes.
type cluster struct {
	dc    *devcluster.Cluster
	guard *devcluster.Guard
}

// startCluster starts a cluster in a new directory below parent. The settings have the form key=value.
func startCluster(ctx context.Context, parent string, set ...string) (b *cluster, err error) {
	dir, err := os.MkdirTemp(parent, "bench-snapshot-")
	if err != nil {
		return nil, err
	}
	b = &cluster{}
	defer func() {
		if err != nil {
			err = errors.Join(err, b.stop(), os.RemoveAll(dir))
		}
	}()
	if b.dc, err = devcluster.NewOnFreePorts(devcluster.Options{Dir: dir, Set: set}); err != nil {
		return nil, err
	}
	if err := b.dc.StartAll(); err != nil {
		return nil, err
	}
	if b.guard, err = b.dc.StartGuard(true); err != nil {
		return nil, err
	}
	return b, b.dc.WaitReady(ctx, io.Discard, time.Minute)
}

// stop kills the nodes and removes their data.
func (b *cluster) stop() error {
	if b.dc == nil {
		return nil
	}
	b.dc.KillAll()
	if b.guard != nil {
		b.guard.Close()
	}
	return os.RemoveAll(b.dc.Dir())
}

// node returns node id, from 1.
func (b *cluster) node(id int) *devcluster.Node { return &b.dc.Nodes[id-1] }

// wipe removes the data of a killed node.
func (b *cluster) wipe(id int) error { return os.RemoveAll(b.node(id).Dir) }

func (b *cluster) restart(id int) error { return b.dc.Start(id - 1) }

// alive returns the ids of the nodes that run.
func (b *cluster) alive() []int {
	var ids []int
	for i := range b.dc.Nodes {
		if b.dc.Nodes[i].Alive() {
			ids = append(ids, i+1)
		}
	}
	return ids
}

// ask sends a request to a node's admin address.
func (b *cluster) ask(ctx context.Context, id int, method, path string, use func(io.Reader) error) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+b.node(id).Admin+path, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 1000)) // may be empty: the status is reported anyway
		return fmt.Errorf("node %d: %s %s: %s: %s", id, method, path, resp.Status, bytes.TrimSpace(text))
	}
	return use(resp.Body)
}

func (b *cluster) json(ctx context.Context, id int, path string, into any) error {
	return b.ask(ctx, id, http.MethodGet, path, func(r io.Reader) error { return json.NewDecoder(r).Decode(into) })
}

func (b *cluster) replicas(ctx context.Context, id int) (rs []api.Replica, err error) {
	var all api.Replicas
	err = b.json(ctx, id, "/v1/replicas", &all)
	return all.Replicas, err
}

// snapshot has every running node take snapshots of a topic, or of all groups if topic is "".
func (b *cluster) snapshot(ctx context.Context, topic string) error {
	for _, id := range b.alive() {
		path := "/v1/snapshots"
		if topic != "" {
			path += "?topic=" + url.QueryEscape(topic)
		}
		if err := b.ask(ctx, id, http.MethodPost, path, func(io.Reader) error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// metrics maps the series of a node's /metrics page to their values.
type metrics map[string]float64

func (b *cluster) metrics(ctx context.Context, id int) (metrics, error) {
	m := metrics{}
	err := b.ask(ctx, id, http.MethodGet, "/metrics", func(r io.Reader) error {
		sc := bufio.NewScanner(r)
		for sc.Scan() {
			i := strings.LastIndexByte(sc.Text(), ' ') // the last space: values of labels may contain spaces
			if i < 0 || !strings.HasPrefix(sc.Text(), "chronik_") {
				continue
			}
			series := sc.Text()[:i]
			v, err := strconv.ParseFloat(sc.Text()[i+1:], 64)
			if err != nil {
				return fmt.Errorf("metric %s: %w", series, err)
			}
			m[series] = v
		}
		return sc.Err()
	})
	return m, err
}

// total returns the sum of a series over the running nodes.
func (b *cluster) total(ctx context.Context, series string) (sum float64, err error) {
	for _, id := range b.alive() {
		m, err := b.metrics(ctx, id)
		if err != nil {
			return 0, err
		}
		sum += m[series]
	}
	return sum, nil
}

// summed returns the sum of the metrics of some nodes.
func (b *cluster) summed(ctx context.Context, ids ...int) (metrics, error) {
	sum := metrics{}
	for _, id := range ids {
		m, err := b.metrics(ctx, id)
		if err != nil {
			return nil, err
		}
		sum = sum.add(m)
	}
	return sum, nil
}

// topic creates a topic with three replicas and waits for its leaders.
func (b *cluster) topic(ctx context.Context, name string, partitions int) error {
	cl, err := b.client()
	if err != nil {
		return err
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, int32(partitions), 3, nil, name); err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	_, err = awaitLeaders(ctx, cl, name)
	return err
}

func (b *cluster) client(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(strings.Split(b.dc.Bootstrap(), ",")...), kgo.MetadataMinAge(100 * time.Millisecond),
	}, opts...)...)
}

// awaitLeaders waits until every partition of a topic has a leader, and returns the number of partitions.
func awaitLeaders(ctx context.Context, cl *kgo.Client, topic string) (partitions int, err error) {
	err = wait(ctx, 15*time.Second, "leaders of topic "+topic, func() (bool, error) {
		ts, err := kadm.NewClient(cl).ListTopics(ctx, topic)
		if err != nil {
			return false, err
		}
		partitions = len(ts[topic].Partitions)
		for _, p := range ts[topic].Partitions {
			if p.Err != nil {
				return false, p.Err
			}
		}
		return partitions > 0, ts[topic].Err
	})
	return partitions, err
}

// wait calls done every 20 ms until it returns true, and fails after limit.
func wait(ctx context.Context, limit time.Duration, what string, done func() (bool, error)) error {
	return waitCalmly(ctx, 20*time.Millisecond, limit, what, done)
}

// waitCalmly is wait with a longer time between the calls, so that they do not disturb the measurement.
func waitCalmly(ctx context.Context, every, limit time.Duration, what string, done func() (bool, error)) error {
	deadline := time.Now().Add(limit)
	for {
		ok, err := done()
		if ok {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: not within %v: %w", what, limit, err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(every):
		}
	}
}

// awaitCaughtUp waits until node id is a voter in every group that the metadata assigns to it, and has applied
// nearly everything that the leaders have committed.
func (b *cluster) awaitCaughtUp(ctx context.Context, id int, limit time.Duration) error {
	return wait(ctx, limit, fmt.Sprintf("node %d has not caught up", id),
		func() (bool, error) { return b.caughtUp(ctx, id) })
}

// caughtUp reports whether node id has caught up. It asks all nodes for all their replicas, which costs them processor
// time.
func (b *cluster) caughtUp(ctx context.Context, id int) (bool, error) {
	asked := 1 + id%3
	var c api.Cluster
	if err := b.json(ctx, asked, "/v1/cluster", &c); err != nil {
		return false, err
	}
	leaders := map[string]api.Replica{}
	mine := map[string]api.Replica{}
	for _, n := range b.alive() {
		rs, err := b.replicas(ctx, n)
		if err != nil {
			return false, err
		}
		for _, r := range rs {
			if r.Role == "leader" {
				leaders[r.RaftGroup] = r
			}
			if n == id {
				mine[r.RaftGroup] = r
			}
		}
	}
	all := slices.Clone(c.Internal)
	for _, t := range c.Topics {
		all = append(all, t.Partitions...)
	}
	for _, p := range all {
		if err := checkCaughtUp(p, int32(id), mine, leaders); err != nil {
			return false, err
		}
	}
	return true, nil
}

func checkCaughtUp(p api.Partition, id int32, mine, leaders map[string]api.Replica) error {
	for _, r := range p.Replicas {
		if r.Node != id {
			continue
		}
		m, ok := mine[p.RaftGroup]
		switch {
		case r.Joining || r.Lost:
			return fmt.Errorf("%s: replica %d is not a voter yet", p.RaftGroup, r.ReplicaID)
		case !ok || m.State != "running":
			return fmt.Errorf("%s: no replica runs", p.RaftGroup)
		case m.LeaderNode == 0 || m.AppliedIndex+256 < leaders[p.RaftGroup].CommitIndex:
			return fmt.Errorf("%s: applied %d of %d", p.RaftGroup, m.AppliedIndex, leaders[p.RaftGroup].CommitIndex)
		}
	}
	return nil
}

// logged returns the value of "took" from each line of a node's log that contains message.
func (b *cluster) logged(id int, message string) ([]time.Duration, error) {
	text, err := os.ReadFile(b.dc.LogPath(id))
	if err != nil {
		return nil, err
	}
	took := regexp.MustCompile(`\btook"?[=:]"?([0-9a-zµ.]+)`)
	var ds []time.Duration
	for line := range strings.Lines(string(text)) {
		if !strings.Contains(line, message) {
			continue
		}
		if m := took.FindStringSubmatch(line); m != nil {
			d, err := time.ParseDuration(m[1])
			if err != nil {
				return nil, fmt.Errorf("%s: %q: %w", b.dc.LogPath(id), line, err)
			}
			ds = append(ds, d)
		}
	}
	return ds, nil
}

// diskBytes returns the disk space that the files of a node occupy.
func (b *cluster) diskBytes(id int) (sum int64, err error) {
	err = filepath.WalkDir(b.node(id).Dir, func(_ string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return ignoreGone(err)
		}
		info, err := d.Info()
		if err == nil {
			sum += blocks(info)
		}
		return ignoreGone(err)
	})
	return sum, err
}

// blocks returns the disk space that a file occupies.
func blocks(info os.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Blocks * 512
	}
	return info.Size()
}

// ignoreGone ignores that a file does not exist: files are created and removed while a node runs.
func ignoreGone(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
