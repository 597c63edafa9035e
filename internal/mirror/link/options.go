package link

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/fairshare"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/group"
	"chronik/internal/mirror/source"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/security/clientconfig"
	"chronik/internal/storage/replicas"
)

// Options are the parts of a node that mirrors use. All but Dial and Clients are needed.
type Options struct {
	peers.Self
	// Clients is the directory with the client file of each mirror.
	Clients string
	// Dial connects to a broker of a source; nil: TCP.
	Dial         func(ctx context.Context, addr string) (net.Conn, error)
	Partitions   *replicas.Partitions
	Coordinators *replicas.Table[*group.Coordinator]
	Host         *raftgroup.Host
	// HeldBytes bounds the writes that wait for a cutover or for a source.
	HeldBytes int64
	// FetchedBytes bounds the records that are proposed and not applied. Copies that catch up get half of it.
	FetchedBytes int64
	// DiskFull reports whether the node refuses records.
	DiskFull func() bool
	// Work makes mirrored topics that catch up give way to clients.
	Work *fairshare.Work
	// ListACLs and ListQuotas ask a source for its ACLs and its quotas. Their errors have a text for users.
	ListACLs   func(context.Context, *kgo.Client) ([]api.ACL, error)
	ListQuotas func(context.Context, *kgo.Client) ([]api.Quota, error)
	// Health asks all nodes for their state.
	Health func(context.Context) api.Health
}

// Connect returns a client of a mirror's source.
func (o *Options) Connect(m *metadata.Mirror) (*source.Client, error) {
	return source.New(source.Options{
		Name: m.Name, Seeds: m.From, Cluster: m.Cluster, Resolve: m.Resolve, Dial: o.Dial, MayWrite: o.Gate.Await,
		Login: func() (*clientconfig.File, error) {
			f, err := o.Login(m.Name)
			if f == nil && err == nil && m.Login {
				err = fmt.Errorf("node %d has no file %s.properties in the directory of mirror.clients", o.Node, m.Name)
			}
			return f, err
		},
	})
}

// Login reads the client file of a mirror. It returns nil if there is none.
func (o *Options) Login(mirror string) (*clientconfig.File, error) {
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
	return clientconfig.ReadStored(path)
}

// TopicValues returns the values that hold for a topic with these settings of its own.
func (o *Options) TopicValues(own map[string]string) topicconfig.Values {
	return o.Settings(o.Metadata.Image(), &metadata.Topic{Configs: own})
}

// ChangesAtOnce is the number of topics in one command.
const ChangesAtOnce = 500

// Change lets edit change the Mirroring of each named topic, and commits the changes. edit returns false to leave a
// topic as it is. It is called again if another change came first. The result has the changed topics.
func (o *Options) Change(
	ctx context.Context, mirror string, topics []string, edit func(*metadata.Topic, *metadata.MirroringChange) bool,
) (changed []string, err error) {
	for some := range slices.Chunk(topics, ChangesAtOnce) {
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

// Coordinator returns the coordinator of a consumer group if it serves on this node, else nil.
func (o *Options) Coordinator(img *metadata.Image, id string) *group.Coordinator {
	if len(img.Coordinators) == 0 {
		return nil
	}
	c := o.Coordinators.Get(img.Coordinators[metadata.ShardOf(id, int32(len(img.Coordinators)))].RaftGroup)
	if c == nil || !c.Ready() {
		return nil
	}
	return c
}
