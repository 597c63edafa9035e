package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/group"
	"chronik/internal/mirror/source"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/security/clientconfig"
	"chronik/internal/storage/replicas"
)

// Options of Mirrors. All but Dial and Clients are needed.
type Options struct {
	peers.Self
	// Clients is the directory with the client file of each mirror.
	Clients string
	// Dial connects to a broker of a source; nil: TCP.
	Dial         func(ctx context.Context, addr string) (net.Conn, error)
	Partitions   *replicas.Partitions
	Coordinators *replicas.Table[*group.Coordinator]
	Host         *raftgroup.Host
	// OffsetsRetention is the time after which unused offsets of consumer groups expire.
	OffsetsRetention time.Duration
	// HeldBytes bounds the writes that wait for a cutover or for a source.
	HeldBytes int64
	// FetchedBytes bounds the records that are proposed and not applied. Copies that catch up get half of it.
	FetchedBytes int64
	// DiskFull reports whether the node refuses records.
	DiskFull func() bool
	// Yield returns a new limit for mirrored topics that catch up, which gives way to producers.
	Yield func() *snapshot.Yield
	// ListACLs and ListQuotas ask a source for its ACLs and its quotas. Their errors have a text for users.
	ListACLs   func(context.Context, *kgo.Client) ([]api.ACL, error)
	ListQuotas func(context.Context, *kgo.Client) ([]api.Quota, error)
	// Health asks all nodes for their state.
	Health func(context.Context) api.Health
}

// Mirrors does the work of all mirrors on one node.
type Mirrors struct {
	opt Options
	*operator
	*gates
	promises *promises
	inFlight inFlight

	mu    sync.Mutex
	links map[string]*link
	// proposing has the groups for which propose runs.
	proposing map[ident.RaftGroupID]bool
	tasks     sync.WaitGroup
}

// New returns Mirrors that copy nothing before Run.
func New(opt Options) *Mirrors {
	m := &Mirrors{opt: opt, links: map[string]*link{}, proposing: map[ident.RaftGroupID]bool{}, promises: &promises{}}
	m.operator = &operator{opt: &m.opt, link: m.link}
	m.gates = &gates{opt: &m.opt, link: m.link, of: map[ident.RaftGroupID]*gate{}}
	return m
}

// AddMethods adds the methods that other nodes call.
func (m *Mirrors) AddMethods(methods peers.Methods) {
	methodReport.Handle(methods, m.serveReport)
	methodTry.Handle(methods, m.serveTry)
	methodOldProducers.Handle(methods, m.serveOldProducers)
	methodReaders.Handle(methods, m.serveReaders)
	methodReturnOffsets.Handle(methods, m.serveReturnOffsets)
	methodTranslate.Handle(methods, m.serveTranslate)
	methodReach.Name.Handle(methods.Methods, m.serveReach)
}

// link returns this node's part of a mirror; nil if it has none at present.
func (m *Mirrors) link(name string) *link {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.links[name]
}

func (m *Mirrors) allLinks() []*link {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.links))
}

// Intervals between two passes without an event.
const (
	passEvery     = time.Second
	idlePassEvery = 30 * time.Second // if there is no mirror
)

// Run works until ctx ends.
func (m *Mirrors) Run(ctx context.Context) {
	defer m.tasks.Wait()
	for {
		image, led := m.opt.Metadata.Changed(), m.opt.Leaders.Changed()
		wait := idlePassEvery
		if busy := m.pass(ctx, m.opt.Metadata.Image()); busy {
			wait = passEvery
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		case <-image:
			m.opt.Settle(ctx)
		case <-led:
			m.opt.Settle(ctx)
		}
	}
}

// pass gives each link the partitions that this node leads. It reports whether there is any work.
func (m *Mirrors) pass(ctx context.Context, img *metadata.Image) (busy bool) {
	m.keepLinks(ctx, img)
	led := map[string][]ledPartition{}
	isCopy := func(t *metadata.Topic) bool { return t.Mirroring != nil || t.Partitions[0].FirstTerm != 0 }
	for _, p := range m.opt.Partitions.LedOf(img, isCopy) {
		t, mp := img.TopicOf(p.RaftGroup)
		if t == nil || mp.FirstTerm == 0 {
			continue
		}
		if p.IsMirror() && !t.Mirroring.Live() {
			m.abandon(ctx, p)
			busy = true
		}
		if !followsMetadata(t, p.Partition) {
			_, term := p.Leader()
			m.propose(ctx, p.RaftGroup, func(ctx context.Context) error {
				return m.opt.steerWayBack(ctx, p.Partition, p.RaftGroup, term)
			})
			busy = true
		}
		if t.Mirroring != nil {
			led[t.Mirroring.Mirror] = append(led[t.Mirroring.Mirror], ledPartition{p.Partition, mp, t})
		}
	}
	for _, l := range m.allLinks() {
		l.lead(img.Mirror(l.name), led[l.name])
		busy = true
	}
	m.promises.keepOnly(img)
	return busy
}

// keepLinks starts and stops links, so that each mirror has one with its present addresses.
func (m *Mirrors) keepLinks(ctx context.Context, img *metadata.Image) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, l := range m.links {
		if now := img.Mirror(name); now == nil || !sameSource(now, l.settings()) {
			l.cancel()
			delete(m.links, name)
		}
	}
	for _, mirror := range img.Mirrors() {
		if m.links[mirror.Name] != nil {
			continue
		}
		l, err := newLink(ctx, m, mirror)
		if err != nil {
			m.opt.Log.Error("mirror not started", "mirror", mirror.Name, "err", err)
			continue
		}
		m.links[mirror.Name] = l
		m.tasks.Go(l.run)
	}
}

func sameSource(a, b *metadata.Mirror) bool {
	return a.Cluster == b.Cluster && a.Login == b.Login && slices.Equal(a.From, b.From) &&
		maps.Equal(a.Resolve, b.Resolve)
}

// proposeTimeout limits the wait for an entry that begins or ends a mirror.
const proposeTimeout = 10 * time.Second

// abandon ends the mirror of a partition without asking the source. If a consumer may be ahead of the mirrored topic, a
// new term comes first: then clients compare their positions again (rule M8).
func (m *Mirrors) abandon(ctx context.Context, p replicas.LedPartition) {
	_, term := p.Leader()
	m.propose(ctx, p.RaftGroup, func(ctx context.Context) error {
		if !m.promises.close(p.RaftGroup, term) {
			return p.AbandonMirror(ctx, term)
		}
		if r := m.opt.Host.Replica(p.RaftGroup); r != nil {
			r.NextTerm()
		}
		return nil
	})
}

// propose runs a change of a partition on a goroutine, unless another one runs. The next pass repeats it if needed.
func (m *Mirrors) propose(ctx context.Context, group ident.RaftGroupID, change func(context.Context) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.proposing[group] {
		return
	}
	m.proposing[group] = true
	m.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
		defer cancel()
		switch err := change(ctx); {
		case err == nil:
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			m.opt.Log.Warn("partition of a mirror not changed in time", "group", uint64(group), "err", err)
		case ctx.Err() == nil: // the leadership has moved, or another change was first
			m.opt.Log.Debug("partition of a mirror not changed yet", "group", uint64(group), "err", err)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.proposing, group)
	})
}

// connect returns a client of a mirror's source.
func (o *Options) connect(m *metadata.Mirror) (*source.Client, error) {
	return source.New(source.Options{
		Name: m.Name, Seeds: m.From, Cluster: m.Cluster, Resolve: m.Resolve, Dial: o.Dial,
		Login: func() (*clientconfig.File, error) {
			f, err := o.login(m.Name)
			if f == nil && err == nil && m.Login {
				err = fmt.Errorf("node %d has no file %s.properties in the directory of mirror.clients", o.Node, m.Name)
			}
			return f, err
		},
	})
}

// login reads the client file of a mirror. It returns nil if there is none.
func (o *Options) login(mirror string) (*clientconfig.File, error) {
	if o.Clients == "" {
		return nil, nil
	}
	path := filepath.Join(o.Clients, mirror+".properties")
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	// A file system that ignores case, as on macOS, may have found the login of another mirror.
	files, err := os.ReadDir(o.Clients)
	if err == nil && !slices.ContainsFunc(files, func(e fs.DirEntry) bool { return e.Name() == filepath.Base(path) }) {
		return nil, nil
	}
	return clientconfig.Read(path)
}

// settings returns the values that hold for a topic with these settings of its own.
func (o *Options) settings(own map[string]string) topicconfig.Values {
	return o.Settings(o.Metadata.Image(), &metadata.Topic{Configs: own})
}

// changesAtOnce is the number of topics in one command.
const changesAtOnce = 500

// change lets edit change the Mirroring of each named topic, and commits the changes. edit returns false to leave a
// topic as it is. It is called again if another change came first. The result has the changed topics.
func (o *Options) change(
	ctx context.Context, mirror string, topics []string, edit func(*metadata.Topic, *metadata.MirroringChange) bool,
) (changed []string, err error) {
	for some := range slices.Chunk(topics, changesAtOnce) {
		cmd := o.edited(mirror, some, edit)
		for len(cmd.Topics) > 0 {
			if _, err = o.Submit(ctx, cmd); !errors.Is(err, metadata.ErrStaleGeneration) {
				break
			}
			if err = o.ReadMetadata(ctx); err != nil {
				break
			}
			cmd = o.edited(mirror, some, edit)
		}
		if err != nil {
			return changed, err
		}
		for i := range cmd.Topics {
			changed = append(changed, cmd.Topics[i].Name)
		}
	}
	return changed, nil
}

func (o *Options) edited(
	mirror string, topics []string, edit func(*metadata.Topic, *metadata.MirroringChange) bool,
) *metadata.MirrorTopics {
	img, cmd := o.Metadata.Image(), &metadata.MirrorTopics{}
	for _, name := range topics {
		t := img.Topic(name)
		if t == nil || t.Mirroring == nil || t.Mirroring.Mirror != mirror {
			continue
		}
		if c := (metadata.MirroringChange{Name: name, Mirroring: *t.Mirroring}); edit(t, &c) {
			cmd.Topics = append(cmd.Topics, c)
		}
	}
	return cmd
}

// isFetching reports whether the leaders of a topic fetch from the source.
func isFetching(c *metadata.Mirroring) bool {
	return c.Live() && c.State != metadata.Paused && c.Stopped == metadata.Stop{}
}
