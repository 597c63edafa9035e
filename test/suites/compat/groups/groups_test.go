//go:build long

// Package groups runs the consumers of five libraries on one cluster, while a producer writes and a node is killed:
// consumers with a rack, groups with the new protocol, groups that change their protocol, and share groups. Kafka's
// tools show and change these groups. Each library has a small program that only follows commands and reports events,
// so one judge checks all. TestKafka does the same with Apache Kafka, as a check of the judge.
//
// CHRONIK_TEST_CLIENTS names the libraries. 'make compat' installs them and kills one node. 'make compat WHAT=groups'
// kills six times, cuts a replica off, and sends a million records through a share group.
package groups

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

func TestMain(m *testing.M) {
	// sarama's metrics start one ticker per process and never stop it.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/rcrowley/go-metrics.(*meterArbiter).tick"))
}

// The topics of consumers with a rack have one partition. Their names are also those of the readers.
const (
	replicaDies  = "replica-dies"  // node 1 leads, the consumer is beside node 3
	leaderDies   = "leader-dies"   // node 3 leads, the consumer is beside node 2
	replicaMoves = "replica-moves" // node 1 leads, the consumer is beside node 2, which gives up its replica
)

const (
	work    = "work"
	nextGen = "group.protocol=consumer"
	classic = "group.protocol=classic heartbeat.interval.ms=300"
)

var (
	ledBy1, ledBy2, ledBy3 = []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2}
	fourPartitions         = [][]int32{ledBy3, ledBy1, ledBy3, ledBy2}
)

func libraries(t *testing.T) []string {
	t.Helper()
	names := strings.Fields(os.Getenv("CHRONIK_TEST_CLIENTS"))
	if len(names) == 0 {
		t.Skip("needs other programs: make compat")
	}
	return names
}

func long(t *testing.T) {
	t.Helper()
	if os.Getenv("CHRONIK_FULL") == "" {
		t.Skip("takes long: make compat WHAT=groups")
	}
}

func TestOneKill(t *testing.T) {
	names := libraries(t)
	on, _ := startChronik(t, false)
	newScene(t, on, names).play(3)
}

func TestManyKills(t *testing.T) {
	long(t)
	names := libraries(t)
	on, _ := startChronik(t, false)
	newScene(t, on, names).play(3, 2, 3, 2, 3, 2) // node 1 has the only replica of replicaMoves
}

func TestKafka(t *testing.T) {
	long(t)
	names := libraries(t)
	newScene(t, startKafka(t), names).play(3)
}

// TestReplicaIsCutOff lets the consumers reach a replica that no other node reaches (rules R3 and R4).
func TestReplicaIsCutOff(t *testing.T) {
	long(t)
	names := libraries(t)
	on, c := startChronik(t, true)
	s := newScene(t, on, names)
	s.fill(replicaDies, ledBy1)
	s.elect()
	s.startAlone(replicaDies, 3)
	s.servedBy(3, s.readers)
	for _, other := range []int{1, 2} {
		c.Proxy.Set(3, other, harness.Fault{Hole: true})
		c.Proxy.Set(other, 3, harness.Fault{Hole: true})
	}
	s.reach("the consumers have left the replica", 30)
	s.servedBy(1, s.readers)
	c.Proxy.Heal()
}

// play kills these nodes, one after the other. The first one leads partitions and is the coordinator of all groups.
func (s *scene) play(victims ...int) {
	s.begin()
	s.settle("all consumers work")
	s.servedBy(3, s.each(replicaDies))
	s.servedBy(2, slices.Concat(s.each(leaderDies), s.each(replicaMoves)))
	s.toolsShow()

	s.removeReplica()
	s.fill("logs-2", ledBy2, ledBy3)
	s.replaceMember(nextGen, "consumer")
	s.restartStaticMembers()
	s.reach("all consumers go on", 3)
	for _, id := range victims {
		before := s.changes()
		s.taps[id].close()
		s.kill(id)
		s.reach(fmt.Sprintf("all consumers go on without node %d", id), 10)
		if after := s.changes(); after != before {
			s.t.Errorf("the kill of node %d has moved partitions:\n%s\nbefore:\n%s", id, after, before)
		}
		if id == 3 {
			s.toolsShowWithout(id)
		}
		s.restart(id)
		s.taps[id].open(s.t)
		if len(victims) > 1 {
			s.elect()
		}
	}
	s.replaceMember(nextGen, "consumer")
	s.replaceMember(classic, "consumer")
	s.replaceMember(classic, "classic")
	s.end()
	s.toolsChange()
}

func (s *scene) startAlone(topic string, beside int) {
	for library := range s.programs {
		settings := []string{"client.rack=" + rack(beside)}
		if s.kafka && library == franz { // without rule R8, it would stay with a dead replica for 30 minutes
			settings = append(settings, "metadata.max.age.ms=15000")
		}
		s.join(s.reader(library, topic, "alone", topic), settings...)
	}
}

func (s *scene) begin() {
	s.fill(replicaDies, ledBy1)
	s.fill(leaderDies, ledBy3)
	s.fill(replicaMoves, ledBy1)
	s.fill(work, fourPartitions...)
	s.fill("logs-1", ledBy1, ledBy3)
	s.elect()
	s.startAlone(replicaDies, 3)
	s.startAlone(leaderDies, 2)
	s.startAlone(replicaMoves, 2)
	for library := range s.programs {
		if library == aiokafka || library == shopify {
			continue // they have only the classic protocol
		}
		s.pair(s.reader(library, "pattern", "pattern", "logs-.*"), nextGen)
		s.pair(s.reader(library, "change", "group", work), classic)
		static := s.reader(library, "static", "group", work)
		s.join(static, nextGen, "group.instance.id=a")
		s.join(static, nextGen, "group.instance.id=b")
		sharing := s.reader(library, "share", "share", work)
		s.configure(sharing.name, "share.auto.offset.reset=earliest", "share.record.lock.duration.ms=15000")
		s.pair(sharing)
		if library == java {
			copying := s.reader(library, "copy", "copy", work)
			s.create(copying.name, fourPartitions...)
			s.pair(copying, nextGen, "enable.auto.commit=false", "group.remote.assignor=range")
		}
	}
}

func (s *scene) pair(r *reader, settings ...string) {
	s.join(r, settings...)
	s.join(r, settings...)
}

// configure returns when all nodes have the settings of a group.
func (s *scene) configure(group string, pairs ...string) {
	s.t.Helper()
	const kind = kmsg.ConfigResourceTypeGroupConfig
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: group}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	alter := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
	if got := testkit.Must(alter.RequestWith(s.t.Context(), s.client)).Resources[0]; got.ErrorCode != 0 {
		s.t.Fatalf("the settings of %s: %+v", group, got)
	}
	first := r.Configs[0]
	describe := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kind, ResourceName: group, ConfigNames: []string{first.Name}},
	}}
	for id := 1; id <= 3; id++ {
		s.await("the node has the settings", func() error {
			resp, err := describe.RequestWith(s.t.Context(), s.client.Broker(id))
			if err == nil && *resp.Resources[0].Configs[0].Value != *first.Value {
				return fmt.Errorf("not node %d", id)
			}
			return err
		})
	}
}

// removeReplica moves a partition away from the node that serves its consumers (rule R3).
func (s *scene) removeReplica() {
	s.t.Helper()
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign(replicaMoves, 0, []int32{1})
	moved, err := s.admin.AlterPartitionAssignments(s.t.Context(), move)
	testkit.NoErr(s.t, errors.Join(err, moved.Error()))
	s.servedBy(1, s.each(replicaMoves))
}

// replaceMember replaces the older member of the groups that change their protocol. Then they must have this type.
func (s *scene) replaceMember(protocol, groupType string) {
	s.t.Helper()
	groups := s.each("change")
	for _, r := range groups {
		s.join(r, protocol)
	}
	s.await("the new members work beside two others", func() error {
		return s.judge.look(func() (err error) {
			for _, r := range groups {
				if m := r.members[2]; m.records == 0 {
					err = errors.Join(err, fmt.Errorf("%s has %v and no records", m.id, m.partitions()))
				}
			}
			return err
		})
	})
	s.leave(1, groups...)
	s.settle("the groups have replaced a member")
	s.await("the groups have the type "+groupType, func() error {
		listed, err := s.admin.ListGroupsByType(s.t.Context(), []string{groupType})
		for _, r := range groups {
			if _, found := listed[r.name]; !found {
				err = errors.Join(err, fmt.Errorf("not %s", r.name))
			}
		}
		return err
	})
}

// restartStaticMembers checks that the other member of each group does not notice the restart.
func (s *scene) restartStaticMembers() {
	s.t.Helper()
	// franz-go leaves without its instance id. Kafka refuses that, and then the new member.
	groups := slices.DeleteFunc(s.each("static"), func(r *reader) bool { return s.kafka && r.library == franz })
	others := func() (all []string) {
		_ = s.judge.look(func() error {
			for _, r := range groups {
				m := s.judge.members[r.name+"-2"]
				all = append(all, fmt.Sprintf("%s has %v after %d changes", m.id, m.partitions(), m.changes))
			}
			return nil
		})
		return all
	}
	before := others()
	s.leave(1, groups...)
	for _, r := range groups {
		s.join(r, nextGen, "group.instance.id=a")
	}
	s.settle("the static members are back")
	if after := others(); !slices.Equal(after, before) {
		s.t.Errorf("after the restart of static members: %q, before: %q", after, before)
	}
}

// changes describes the partitions of the members in groups that have only the new protocol.
func (s *scene) changes() (text string) {
	_ = s.judge.look(func() error {
		for _, r := range slices.Concat(s.each("static"), s.each("pattern"), s.each("copy")) {
			for _, m := range r.members {
				text += fmt.Sprintf("%s has %v\n", m.id, m.partitions())
			}
		}
		return nil
	})
	return text
}

// end stops the producer. All records must arrive, and the servers must know that.
func (s *scene) end() {
	s.t.Helper()
	s.stop()
	s.reach("all records are read", 0)
	for _, r := range s.each("share") {
		s.await(r.name+" has finished all records", func() error { return s.finished(r) })
	}
	s.leave(2, s.readers...)
	for _, r := range s.readers {
		if r.mode == "alone" || r.mode == "share" {
			continue
		}
		s.await(r.name+" has committed all offsets", func() error { return s.committed(r) })
	}
	for _, r := range s.each("copy") {
		s.checkCopy(r)
	}
	for _, r := range s.readers {
		if r.repeats > 0 {
			s.t.Logf("%s got %d records again", r.name, r.repeats)
		}
	}
}

func (s *scene) finished(r *reader) error {
	req := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: r.name,
		Topics:  []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: r.topic, Partitions: []int32{0, 1, 2, 3}}},
	}}}
	resp, err := req.RequestWith(s.t.Context(), s.client)
	if err != nil {
		return err
	}
	g := resp.Groups[0]
	lags := func(p kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) bool { return p.Lag != 0 }
	if len(g.Topics) != 1 || len(g.Topics[0].Partitions) != 4 || slices.ContainsFunc(g.Topics[0].Partitions, lags) {
		return fmt.Errorf("%+v", g)
	}
	return nil
}

func (s *scene) committed(r *reader) error {
	offsets, err := s.admin.FetchOffsets(s.t.Context(), r.name)
	for p, end := range r.of(s.ends()) {
		if o, _ := offsets.Lookup(split(p)); o.At != end {
			err = errors.Join(err, fmt.Errorf("%d of %d in %s", o.At, end, p))
		}
	}
	return err
}

// checkCopy reads the committed records of the copy. It must have each record once and in order.
func (s *scene) checkCopy(r *reader) {
	s.t.Helper()
	cl := s.newClient(kgo.ConsumeTopics(r.name), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	next, ends := map[string]int64{}, r.of(s.ends())
	s.await("the copy is complete", func() (err error) {
		for _, rec := range cl.PollFetches(nil).Records() { //nolint:staticcheck // without a context it does not wait
			p := fmt.Sprint(r.topic, "/", rec.Partition)
			if want := value(p, next[p]); string(rec.Value) != want {
				s.t.Fatalf("the copy has %s in place of %s", rec.Value, want)
			}
			next[p]++
		}
		for p, end := range ends {
			if next[p] != end {
				err = errors.Join(err, fmt.Errorf("%d of %d records of %s", next[p], end, p))
			}
		}
		return err
	})
}
