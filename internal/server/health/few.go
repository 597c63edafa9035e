package health

import (
	"fmt"
	"strconv"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/cluster/availability"
)

// few has the partitions that have fewer replicas than they should, by kind of problem.
type few map[finding.Kind]*shortage

type shortage struct {
	groups []string
	nodes  []int32  // with the existing replicas
	topics []string // without internal ones
	wanted int      // the highest number of replicas that one of the topics should have
}

// fewReplicas reports partitions with fewer replicas than others of their topic, or than new partitions would get.
// Those with a single replica are a problem of their own kind, because they stop with one node.
func (v *View) fewReplicas() []api.Problem {
	nodes, away := 0, 0
	for _, n := range v.Cluster.Nodes {
		switch {
		case n.Draining:
		case v.isDown(n.ID):
			away++
		default:
			nodes++
		}
	}

	found := few{}
	internal := availability.InternalReplicas(v.Cluster.ReplicationFactor, nodes)
	for i := range v.Cluster.Internal {
		p := &v.Cluster.Internal[i]
		wanted := availability.MetaVoters(nodes)
		if p.RaftGroup != metaGroup {
			wanted = internal
		}
		found.add(v, p, "", wanted)
	}
	for _, t := range v.Cluster.Topics {
		usual, most := min(nodes, v.Cluster.ReplicationFactor), 0
		for i := range t.Partitions {
			most = max(most, replicas(&t.Partitions[i]))
		}
		for i := range t.Partitions {
			p := &t.Partitions[i]
			switch to, witness := target(p); {
			case api.HoldsSchemas(t.Topic, p.Partition):
				found.add(v, p, "", internal)
			case witness != 0 && len(to)+1 >= usual: // it survives as many failures of nodes as a new partition
				found.add(v, p, t.Topic, most)
			default:
				found.add(v, p, t.Topic, max(most, usual))
			}
		}
	}
	var out []api.Problem
	for _, kind := range []finding.Kind{finding.SingleReplica, finding.FewReplicas} {
		if s := found[kind]; s != nil {
			out = append(out, s.problem(kind, nodes, away))
		}
	}
	return out
}

// add adds the partition if it has fewer replicas than wanted, or a single one in a cluster of several nodes.
func (f few) add(v *View, p *api.Partition, topic string, wanted int) {
	have := replicas(p)
	if p.Move != nil && !p.Move.Cancelled {
		have = max(have, len(p.Move.Nodes)) // the others are on their way
	}
	kind := finding.FewReplicas
	switch {
	case v.lacksMajority(p.RaftGroup):
		return // a problem of its own
	case have == 1 && len(v.Cluster.Nodes) > 1:
		kind, wanted = finding.SingleReplica, max(wanted, min(3, len(v.Cluster.Nodes)))
	case have >= wanted:
		return
	}
	s := f[kind]
	if s == nil {
		s = &shortage{}
		f[kind] = s
	}
	s.groups = append(s.groups, p.RaftGroup)
	s.nodes = append(s.nodes, assignedNodes(p)...)
	s.wanted = max(s.wanted, wanted)
	// the partitions of a topic come one after the other
	if n := len(s.topics); topic != "" && (n == 0 || s.topics[n-1] != topic) {
		s.topics = append(s.topics, topic)
	}
}

// problem describes the shortage in a cluster in which nodes can have replicas, and others are away.
func (s *shortage) problem(kind finding.Kind, nodes, away int) api.Problem {
	text := "with fewer replicas than the cluster can give them"
	switch {
	case kind == finding.SingleReplica && len(s.groups) == 1:
		text = "with a single replica, which stops with its node"
	case kind == finding.SingleReplica:
		text = "with a single replica each, which stop with its node"
	}
	return kind.On(distinct(s.nodes)...).In(s.groups...).Advise(s.advice(nodes, away)).
		Textf("%s %s: %s", countPartitions(s.groups), text, Ranges(s.groups))
}

func (s *shortage) advice(nodes, away int) string {
	switch {
	case nodes < 3 && nodes+away >= 3:
		return "start the nodes that are down; then these partitions can have more replicas"
	case nodes < 3:
		return "add nodes: with three of them, each partition can have three replicas, and one node may fail"
	case len(s.topics) == 0:
		return "the cluster adds replicas to internal partitions by itself while its nodes answer and have disk space"
	}
	text := fmt.Sprintf("'chronik topic alter %s --replication-factor %d' adds replicas", s.topics[0], s.wanted)
	if len(s.topics) > 1 {
		text += "; do the same for " + names(s.topics[1:])
	}
	return text
}

// Ranges lists Raft groups, but no more than a reader takes in. Three or more consecutive partitions of a topic are one
// item: "orders-0 to 5".
func Ranges(groups []string) string {
	var out []string
	for i := 0; i < len(groups); {
		if len(out) >= shownNames {
			return fmt.Sprintf("%s and %d more", strings.Join(out, ", "), len(groups)-i)
		}
		n := run(groups[i:])
		if n > 2 {
			_, first := cutPartition(groups[i])
			out = append(out, fmt.Sprintf("%s to %d", groups[i], first+n-1))
		} else {
			n = 1
			out = append(out, groups[i])
		}
		i += n
	}
	return strings.Join(out, ", ")
}

// run returns the number of Raft groups at the beginning that are consecutive partitions of a topic.
func run(groups []string) int {
	topic, first := cutPartition(groups[0])
	n := 1
	for ; first >= 0 && n < len(groups); n++ {
		if t, at := cutPartition(groups[n]); t != topic || at != first+n {
			break
		}
	}
	return n
}

// cutPartition returns the topic and the partition of a Raft group; -1 if it has none.
func cutPartition(group string) (topic string, partition int) {
	at := strings.LastIndexByte(group, '-')
	if n, err := strconv.Atoi(group[at+1:]); at > 0 && err == nil {
		return group[:at], n
	}
	return group, -1
}
