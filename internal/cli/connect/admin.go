package connect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
)

// AskTimeout limits a request for the state of one node.
const AskTimeout = 3 * time.Second

// ConnectTimeout limits the search for a broker that answers. A node that waits for others accepts connections and
// answers nothing.
const ConnectTimeout = 5 * time.Second

// Cluster returns the nodes of the cluster with their admin addresses. It asks a broker for its admin address over the
// Kafka protocol, and that address for all others.
func (b *Bootstrap) Cluster(ctx context.Context) (*api.Cluster, error) {
	cl, err := b.outline(ctx, AskTimeout)
	if err != nil {
		return nil, err
	}
	return cl, AddTopics(ctx, cl)
}

// Outline is Cluster, but a large cluster comes without its topics. It waits longer, for nodes that are overloaded.
func (b *Bootstrap) Outline(ctx context.Context) (*api.Cluster, error) {
	return b.outline(ctx, 3*AskTimeout)
}

func (b *Bootstrap) outline(ctx context.Context, timeout time.Duration) (*api.Cluster, error) {
	cctx, cancel := context.WithTimeout(ctx, ConnectTimeout)
	kcl, err := b.Client(cctx)
	cancel()
	if err != nil {
		return nil, err
	}
	defer kcl.Close()
	kafka := operate.New(kcl, nil)
	md, err := kafka.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	cl, errs := firstAnswer(ctx, len(md.Brokers), headStart, func(ctx context.Context, i int) (*api.Cluster, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		cl, err := clusterOf(ctx, kafka, md.Brokers[i], md.Cluster)
		if err != nil {
			return nil, fmt.Errorf("node %d: %w", md.Brokers[i].NodeID, err)
		}
		return cl, nil
	}, nil)
	if cl == nil {
		return nil, noAdmin(ctx, errs, "is admin.listen reachable from here? A container must publish it, as with "+
			"-p 127.0.0.1:9292:9292, and admin.advertised must name any other port. Or run the command in the "+
			"container: docker exec CONTAINER /chronik COMMAND")
	}
	// The listener that this command uses has the hosts that are reachable from here.
	hosts := map[int32]string{}
	for _, br := range md.Brokers {
		hosts[br.NodeID] = net.JoinHostPort(br.Host, "0")
	}
	for i := range cl.Nodes {
		n := &cl.Nodes[i]
		addr := api.Reachable(n.Admin, cmp.Or(hosts[n.ID], n.Kafka))
		n.Admin, n.Outside = addr, addr != api.Reachable(n.Admin, n.Kafka)
	}
	addressNodes(cl)
	return cl, nil
}

// addressNodes prepares the nodes of cl for requests. Each gets an address that can be dialed, and the cluster that
// must answer there. A node that has not joined gets no address, because that may be one of the old cluster.
func addressNodes(cl *api.Cluster) {
	awaited := cl.NotJoined()
	for i := range cl.Nodes {
		n := &cl.Nodes[i]
		n.Cluster, n.Admin = cl.ClusterID, api.Reachable(n.Admin, n.Kafka)
		if slices.Contains(awaited, n.ID) {
			n.Kafka, n.Raft, n.Admin = "", "", ""
		}
	}
}

// clusterOf returns the metadata from the admin address of a broker. If nodes have the same admin address, another node
// may answer there. That is sufficient if it is of the same cluster.
func clusterOf(ctx context.Context, kafka *operate.Cluster, br kadm.BrokerDetail, id string) (*api.Cluster, error) {
	addr, err := adminAddr(ctx, kafka, br.NodeID)
	if err != nil {
		return nil, err
	}
	addr = api.Reachable(addr, net.JoinHostPort(br.Host, "0"))
	cl, err := Get(ctx, api.Node{Admin: addr}, getOutline)
	if err != nil {
		return nil, err
	}
	if cl.ClusterID != id {
		return nil, fmt.Errorf("at its admin address %s answers node %d of another cluster (%s)", addr, cl.Node,
			ui.OrDash(cl.ClusterID))
	}
	return &cl, nil
}

// ClusterAt asks the admin addresses at the same time, and uses the newest metadata. It adds nodes that have no
// metadata yet. A large cluster comes without its topics.
func ClusterAt(ctx context.Context, addrs []string) (*api.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	answers, failed := make([]api.Cluster, len(addrs)), make([]error, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			answers[i], failed[i] = Get(ctx, api.Node{Admin: strings.TrimSpace(addr)}, getOutline)
		})
	}
	wg.Wait()
	var best *api.Cluster
	asked := map[int32]string{}
	var errs []error
	ids := make([]string, len(addrs))
	for i := range answers {
		cl := &answers[i]
		if failed[i] != nil {
			errs = append(errs, failed[i])
			continue
		}
		asked[cl.Node], ids[i] = strings.TrimSpace(addrs[i]), cl.ClusterID
		if best == nil || cl.MetaIndex > best.MetaIndex {
			best = cl
		}
	}
	if best == nil {
		return nil, noAdmin(ctx, errs, "--admin needs the admin.listen of a running node")
	}
	if err := oneCluster(addrs, ids); err != nil {
		return nil, hint.With(err, "--admin needs the nodes of one cluster; a restore or a recovery makes a new cluster")
	}
	addressNodes(best)
	for i := range best.Nodes {
		n := &best.Nodes[i]
		if addr, ok := asked[n.ID]; ok {
			n.Admin = addr
			delete(asked, n.ID)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(asked)) {
		best.Nodes = append(best.Nodes, api.Node{ID: id, Kafka: "-", Admin: asked[id], Cluster: best.ClusterID})
	}
	return best, nil
}

// adminAddr reads the admin address from the settings of a broker.
func adminAddr(ctx context.Context, kafka *operate.Cluster, node int32) (string, error) {
	found, err := kafka.Settings(ctx, node)
	if err != nil {
		return "", err
	}
	if addr := found["admin.advertised"]; addr != "" {
		return addr, nil
	}
	return "", fmt.Errorf("broker %d has no setting admin.advertised", node)
}
