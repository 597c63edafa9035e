//go:build long

package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// patient limits each wait. It is longer than a lock of a share group, and than the minute of rule R4.
const patient = 150 * time.Second

// servers are three nodes. Node N is in "rack-N".
type servers struct {
	taps          map[int]*tap
	kill, restart func(id int)
	kafka         bool
}

func rack(id int) string { return fmt.Sprint("rack-", id) }

// closeTaps must be called before the nodes start, because it waits for the ends of their connections.
func closeTaps(t *testing.T) map[int]*tap {
	taps := map[int]*tap{}
	t.Cleanup(func() {
		for _, p := range taps {
			p.close()
			p.wg.Wait()
		}
	})
	return taps
}

func startChronik(t *testing.T, proxied bool) (servers, *harness.Cluster) {
	t.Helper()
	taps := closeTaps(t)
	c := harness.Start(t, harness.Options{
		Proxied: proxied,
		Set:     []string{"cluster.balance_leaders=false"}, // the test chooses the leaders
		SetFor: func(id int) []string {
			taps[id] = newTap(t, testkit.Addr(t), testkit.Addr(t))
			return []string{
				"node.rack=" + rack(id),
				fmt.Sprintf("kafka.listeners=tapped=plaintext://%s?advertised=%s", taps[id].node, taps[id].addr),
			}
		},
	})
	return servers{taps: taps, kill: c.Kill, restart: func(id int) {
		c.Restart(id)
		c.Eventually(time.Minute, "the node is back", func() error { return c.Ready(id) })
	}}, c
}

func startKafka(t *testing.T) servers {
	t.Helper()
	const host = "127.0.0.2"
	taps := closeTaps(t)
	c := apache.Start(t, apache.Options{Racks: true, Advertised: host})
	for id := 1; id <= 3; id++ {
		_, port, _ := strings.Cut(c.Addr(id), ":")
		taps[id] = newTap(t, net.JoinHostPort(host, port), c.Addr(id))
	}
	return servers{taps: taps, kill: c.Kill, restart: func(id int) { c.Start(id) }, kafka: true}
}

// scene has the servers, a producer that writes to all partitions, and the programs of some libraries.
type scene struct {
	servers
	t        *testing.T
	judge    *judge
	seeds    []string
	client   *kgo.Client
	admin    *kadm.Client
	programs map[string]program
	readers  []*reader
	stop     func() // ends the producer

	mu   sync.Mutex
	sent map[string]int64 // number of records by partition
}

func newScene(t *testing.T, on servers, libraries []string) *scene {
	t.Helper()
	s := &scene{
		servers: on, t: t, programs: map[string]program{}, sent: map[string]int64{},
		judge: &judge{members: map[string]*member{}, printed: map[string]string{}},
	}
	for id := 1; id <= 3; id++ {
		s.seeds = append(s.seeds, on.taps[id].addr)
	}
	for _, library := range libraries {
		s.programs[library] = startProgram(t, library, s.seeds, s.judge)
	}
	s.client = s.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	s.admin = kadm.NewClient(s.client)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { s.produce(ctx) })
	s.stop = func() { cancel(); wg.Wait() }
	t.Cleanup(s.stop)
	return s
}

func (s *scene) newClient(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.seeds...), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.AlwaysRetryEOF())...)
	testkit.NoErr(s.t, err)
	s.t.Cleanup(cl.Close)
	return cl
}

func split(partition string) (topic string, number int32) {
	topic, digit, _ := strings.Cut(partition, "/")
	return topic, int32(digit[0] - '0')
}

// produce sends ten records a second to each partition.
func (s *scene) produce(ctx context.Context) {
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		for partition, offset := range s.ends() {
			topic, number := split(partition)
			r := &kgo.Record{Topic: topic, Partition: number, Value: []byte(value(partition, offset))}
			s.client.Produce(context.Background(), r, func(r *kgo.Record, err error) {
				if err != nil || r.Offset != offset {
					s.judge.fault("%s is acknowledged at offset %d: %v", r.Value, r.Offset, err)
				}
			})
			s.mu.Lock()
			s.sent[partition]++
			s.mu.Unlock()
		}
	}
}

func (s *scene) ends() map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.sent)
}

// await repeats f until it returns nil. It ends the test as soon as the judge has seen a fault.
func (s *scene) await(what string, f func() error) {
	s.t.Helper()
	began := time.Now()
	var last error
	for ; ; time.Sleep(50 * time.Millisecond) {
		err := f()
		if fault := s.judge.failure(); fault != nil {
			s.t.Fatalf("while waiting until %s:\n%v", what, fault)
		}
		if err == nil {
			break
		}
		if time.Since(began) > patient {
			s.t.Fatalf("%s: not within %v:\n%v", what, patient, err)
		}
		last = err
	}
	if took := time.Since(began); took > 2*time.Second {
		s.t.Logf("%s: after %.1f s; last: %.100q", what, took.Seconds(), fmt.Sprint(last))
	}
}

// create makes a topic with these replicas for each partition. The first ones lead.
func (s *scene) create(topic string, replicas ...[]int32) {
	s.t.Helper()
	t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}
	t.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("1")}}
	for p, nodes := range replicas {
		t.ReplicaAssignment = append(t.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: nodes})
	}
	req := kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{t}}
	resp, err := req.RequestWith(s.t.Context(), s.client)
	testkit.NoErr(s.t, err)
	testkit.NoErr(s.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

// fill creates a topic to which the producer writes.
func (s *scene) fill(topic string, replicas ...[]int32) {
	s.t.Helper()
	s.create(topic, replicas...)
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range replicas {
		s.sent[fmt.Sprint(topic, "/", p)] = 0
	}
}

// elect waits until all replicas are in sync and the first ones lead.
func (s *scene) elect() {
	s.t.Helper()
	s.await("the first replicas lead", func() error {
		topics, err := s.admin.ListTopicsWithInternal(s.t.Context())
		wrong := kadm.TopicsSet{}
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader < 0 || p.Leader != p.Replicas[0] || len(p.ISR) < len(p.Replicas) {
				wrong.Add(p.Topic, p.Partition)
			}
		})
		if err != nil || len(wrong) == 0 {
			return err
		}
		_, err = s.admin.ElectLeaders(s.t.Context(), kadm.ElectPreferredReplica, wrong)
		return errors.Join(fmt.Errorf("not in %v", wrong), err)
	})
}

// reader adds a reader without members. The name of a group gets a number with which node 3 is its coordinator.
func (s *scene) reader(library, name, mode, topic string) *reader {
	s.t.Helper()
	r := &reader{
		library: library, mode: mode, topic: topic, name: library + "-" + name,
		seen: map[string]map[int64]bool{}, next: map[string]int64{},
	}
	if mode != "alone" {
		var names []string
		for n := range 30 {
			names = append(names, fmt.Sprint(r.name, n))
		}
		s.await("node 3 is the coordinator of a group", func() error {
			found := s.admin.FindGroupCoordinators(s.t.Context(), names...)
			at := slices.IndexFunc(names, func(name string) bool { return found[name].NodeID == 3 })
			if at < 0 {
				return fmt.Errorf("the coordinators are %v", found)
			}
			r.name = names[at]
			return nil
		})
	}
	s.readers = append(s.readers, r)
	return r
}

// each returns the readers of all libraries that have this name.
func (s *scene) each(name string) []*reader {
	return slices.DeleteFunc(slices.Clone(s.readers),
		func(r *reader) bool { return !strings.HasPrefix(r.name, r.library+"-"+name) })
}

func (s *scene) join(r *reader, settings ...string) {
	r.started++
	m := &member{reader: r, id: fmt.Sprint(r.name, "-", r.started), has: map[string]bool{}}
	r.members = append(r.members, m)
	_ = s.judge.look(func() error { s.judge.members[m.id] = m; return nil })
	if r.mode != "alone" {
		settings = append(settings, "group.id="+r.name)
	}
	s.programs[r.library](strings.Join(append([]string{"start", m.id, r.mode, r.topic}, settings...), " "))
}

// leave closes the n oldest members of each reader.
func (s *scene) leave(n int, readers ...*reader) {
	s.t.Helper()
	var leaving []*member
	for _, r := range readers {
		n := min(n, len(r.members))
		for _, m := range r.members[:n] {
			s.programs[r.library]("stop " + m.id)
		}
		leaving, r.members = append(leaving, r.members[:n]...), r.members[n:]
	}
	s.await("consumers are closed", func() error {
		return s.judge.look(func() (err error) {
			for _, m := range leaving {
				if !m.closed {
					err = errors.Join(err, fmt.Errorf("not %s", m.id))
				}
			}
			return err
		})
	})
}

// of returns those of the ends that the reader must reach.
func (r *reader) of(ends map[string]int64) map[string]int64 {
	own := maps.Clone(ends)
	maps.DeleteFunc(own, func(p string, _ int64) bool {
		topic, _ := split(p)
		prefix, pattern := strings.CutSuffix(r.topic, ".*")
		return topic != r.topic && (!pattern || !strings.HasPrefix(topic, prefix))
	})
	return own
}

// reach waits until each reader has all records that are sent by now, and so many more in each partition.
func (s *scene) reach(what string, more int64) {
	s.t.Helper()
	ends := s.ends()
	s.await(what, func() error {
		return s.judge.look(func() (err error) {
			for _, r := range s.readers {
				for p, end := range r.of(ends) {
					if r.next[p] < end+more {
						err = errors.Join(err, fmt.Errorf("%s is at %d of %d in %s", r.name, r.next[p], end+more, p))
					}
				}
			}
			return err
		})
	})
}

// settle waits until the members of each group have equal shares of the partitions, and have read from them.
func (s *scene) settle(what string) {
	s.t.Helper()
	ends := s.ends()
	s.await(what, func() error {
		return s.judge.look(func() (err error) {
			for _, r := range s.readers {
				free := r.of(ends)
				for _, m := range r.members {
					before := len(free)
					maps.DeleteFunc(free, func(p string, _ int64) bool { return m.has[p] })
					divided := r.mode == "alone" || r.mode == "share" ||
						(len(m.has)*len(r.members) == len(r.of(ends)) && before-len(free) == len(m.has))
					if !divided || m.records == 0 {
						err = errors.Join(err, fmt.Errorf("%s has %v and %d records", m.id, m.partitions(), m.records))
					}
				}
			}
			return err
		})
	})
}

// servedBy waits until a node has sent three more answers with records to each of the readers.
func (s *scene) servedBy(node int, readers []*reader) {
	s.t.Helper()
	before := map[string]int{}
	for _, r := range readers {
		before[r.members[0].id] = s.taps[node].answers(r.members[0].id)
	}
	s.await(fmt.Sprintf("node %d serves its consumers", node), func() (err error) {
		for id, n := range before {
			if s.taps[node].answers(id) < n+3 {
				err = errors.Join(err, fmt.Errorf("%s got %d, %d and %d answers from the three nodes", id,
					s.taps[1].answers(id), s.taps[2].answers(id), s.taps[3].answers(id)))
			}
		}
		return err
	})
}
