//go:build long

package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/test/lib/harness"
)

// This file uses the features of release 0.6.1 in a cluster. The names of all things end with that of a round.

// operator runs the commands of one release.
type operator struct {
	t   *testing.T
	c   *harness.Cluster
	exe string
	// bootstrap and dir are those of one node.
	bootstrap, dir string
}

func newOperator(t *testing.T, c *harness.Cluster, exe string) operator {
	return operator{t: t, c: c, exe: exe, bootstrap: c.Node(1).Kafka, dir: c.Node(1).Dir}
}

const commandPatience = 2 * time.Minute

func (o operator) run(line string) (string, error) {
	cmd := exec.CommandContext(o.t.Context(), o.exe, strings.Fields(line)...)
	if o.bootstrap != "" { // otherwise a profile names the cluster
		cmd.Env = append(os.Environ(), "CHRONIK_BOOTSTRAP="+o.bootstrap)
	}
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s%s", line, err, out, errs.String())
	}
	return string(out), err
}

func (o operator) do(line string) string {
	o.t.Helper()
	out, err := o.run(line)
	testkit.NoErr(o.t, err)
	return out
}

// await repeats a command until it succeeds, and prints want.
func (o operator) await(want, line string) {
	o.t.Helper()
	o.until(line, func(out string, err error) bool { return err == nil && strings.Contains(out, want) })
}

// awaitJSON repeats a command with --json until its output is good. With nil, any output is. The exit code does not
// count, because health has a verdict in both cases.
func awaitJSON[T any](o operator, line string, good func(T) bool) (got T) {
	o.t.Helper()
	o.until(line+" --json", func(out string, _ error) bool {
		got = *new(T)
		return json.Unmarshal([]byte(out), &got) == nil && (good == nil || good(got))
	})
	return got
}

func (o operator) awaitHealthy() {
	o.t.Helper()
	awaitJSON(o, "health", func(h api.Health) bool { return h.Healthy && len(h.Nodes) == 3 })
}

func (o operator) awaitUpgrade(good func(api.Upgrade) bool) api.Upgrade {
	o.t.Helper()
	return awaitJSON(o, "cluster upgrade status", good)
}

func isLatest(u api.Upgrade) bool { return u.ClusterVersion == int(feature.Latest) && u.Hold == nil }

// awaitOutcome waits until a group has a dead-letter record that was handled in this way.
func (o operator) awaitOutcome(group, outcome string) {
	o.t.Helper()
	o.await(`"outcome": "`+outcome+`"`, "group dead-letters --handled --json "+group)
}

// notFinalized is in the refusal of a feature. The command line prints no code for it.
const notFinalized = "needs a finalized upgrade"

// refused repeats a command until it fails for this reason. It must never succeed.
func (o operator) refused(reason, line string) {
	o.t.Helper()
	o.until(line, func(out string, err error) bool {
		if err == nil {
			o.t.Fatalf("%s is not refused: %s", line, out)
		}
		return strings.Contains(err.Error(), reason)
	})
}

// has waits until the committed values of a topic are exactly these.
func (o operator) has(topic, values string) {
	o.t.Helper()
	o.until("consume --from-beginning --exit-at-end --isolation read_committed "+topic, func(out string, _ error) bool {
		return strings.Join(strings.Fields(out), " ") == values
	})
}

func (o operator) until(line string, good func(string, error) bool) {
	o.t.Helper()
	for began := time.Now(); ; time.Sleep(300 * time.Millisecond) {
		out, err := o.run(line)
		if good(out, err) {
			return
		}
		if time.Since(began) > commandPatience || isUsageError(err) {
			o.t.Fatalf("%s: %v\n%.2000s", line, err, out)
		}
	}
}

// eventually repeats f until it returns nil. The limit only ends a test that hangs.
func eventually(t *testing.T, what string, f func() error) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		err := f()
		if err == nil {
			return
		}
		if time.Since(began) > commandPatience {
			t.Fatalf("%s: %v", what, err)
		}
	}
}

func isUsageError(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.ExitCode() == 2
}

// fill creates a topic with two records of one key.
func (o operator) fill(topic string, configs ...string) {
	o.t.Helper()
	o.c.CreateTopic(topic, 1, configs...)
	cl := o.c.Client(kgo.DefaultProduceTopic(topic))
	records := []*kgo.Record{kgo.KeyStringRecord("k", "a"), kgo.KeyStringRecord("k", "b")}
	testkit.NoErr(o.t, cl.ProduceSync(o.t.Context(), records...).FirstErr())
}

// node returns the node that the commands ask first.
func (o operator) node() *process {
	p := &process{&harness.Process{}}
	p.Kafka = o.bootstrap
	return p
}

// operator asks the node, with this build.
func (p *process) operator(t *testing.T) operator {
	return operator{t: t, exe: harness.Binary(t), bootstrap: p.Kafka, dir: p.Dir}
}

// registry returns the address that the harness keeps free for the schema registry of node 1.
func (o operator) registry() string {
	kafka := netip.MustParseAddrPort(o.c.Node(1).Kafka)
	return netip.AddrPortFrom(kafka.Addr(), kafka.Port()+300).String()
}

// beginFeatures makes what all rounds share, and returns the source of the mirror.
func (o operator) beginFeatures() (source *process) {
	o.c.Stop(1)
	o.c.Set(1, "registry.listen="+o.registry())
	o.c.Restart(1)
	o.awaitHealthy()
	source = startBuild(o.t, o.exe, filepath.Join(o.t.TempDir(), "source"), roomyLog...)
	source.operator(o.t).await("", "topic create mirrored --partitions=1")
	o.do("mirror create old --from " + source.Kafka)
	o.c.CreateTopic("dlq.jobs", 1, "errors.deadletterqueue.group.enable=true")
	o.c.CreateTopic(savedTopic, 1, "segment.bytes=50000", "remote.storage.enable=true", "local.retention.bytes=1")
	return source
}

// recordsAfter has the number of records in the tiered and in the mirrored topic after each round.
var recordsAfter = map[string]int{"first": roundRecords, "second": 2 * roundRecords, "third": 3 * roundRecords}

const roundRecords = 60

func (o operator) useFeatures(round string, source *process) {
	t, end := o.t, recordsAfter[round]
	source.save(t, "mirrored", end-roundRecords, end)
	o.node().save(t, savedTopic, end-roundRecords, end)
	transact(t, o.c, "transactions-"+round)
	o.fill("compacted-"+round, "cleanup.policy=compact")
	o.await("", "topic compact --wait compacted-"+round)
	o.fill("deleted-" + round)
	o.await("", "topic delete --yes deleted-"+round)
	o.useQueue("jobs-" + round)
	o.joinStreams("streams-" + round)

	file := filepath.Join(t.TempDir(), "schema.avsc")
	testkit.NoErr(t, os.WriteFile(file, []byte(`{"type":"record","name":"`+round+`","fields":[]}`), 0o600))
	o.await("", fmt.Sprintf("schema register subject-%s %s --registry http://%s", round, file, o.registry()))
	local := " --local " + o.dir
	o.do("user create user-" + round + local)
	o.do("acl create --consume rolled --user user-" + round + local)
	o.do("quota set --produce 1MB --user user-" + round)

	o.node().awaitRemote(t, int64(end-roundRecords/2))
	o.await("", "backup now")
	o.await("", "topic clone "+savedTopic+" cloned-"+round)
}

// useQueue rejects the first of two jobs, and sends it back from its dead-letter record.
func (o operator) useQueue(name string) {
	o.fill(name)
	o.do("group alter --config errors.deadletterqueue.topic.name=dlq.jobs --config share.auto.offset.reset=earliest " +
		name)
	ctx, cancel := context.WithTimeout(o.t.Context(), commandPatience)
	defer cancel()
	cl := o.c.Client(kgo.ShareGroup(name), kgo.ConsumeTopics(name), kgo.FetchMaxWait(100*time.Millisecond))
	for rejected := false; !rejected; {
		for _, r := range cl.PollFetches(ctx).Records() {
			if r.Offset == 0 {
				r.Ack(kgo.AckReject)
				rejected = true
			}
		}
		testkit.NoErr(o.t, ctx.Err())
	}
	testkit.NoErr(o.t, cl.FlushAcks(ctx))
	o.await(`"rejected": true`, "group dead-letters --json "+name)
	cl.Close()
	o.await("", "group redrive --all "+name)
}

// joinStreams makes a Streams group with an offset, which outlasts its member.
func (o operator) joinStreams(group string) {
	o.await("", "group reset --topic rolled --to 1 --create "+group)
	join := kmsg.StreamsGroupHeartbeatRequest{
		Group: group, MemberID: "a", ProcessID: new("p"), RebalanceTimeoutMillis: 300_000,
		ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{rolled}},
			},
		},
	}
	cl, attempt := o.c.Client(), 0
	o.c.Eventually(commandPatience, "a node is the coordinator of "+group, func() error {
		attempt++
		resp, err := join.RequestWith(o.t.Context(), cl.Broker(attempt%3+1))
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// checkFeatures reads all that useFeatures has written in these rounds.
func (o operator) checkFeatures(rounds ...string) {
	for _, round := range rounds {
		o.has("transactions-"+round, "committed")
		o.has("compacted-"+round, "b")
		o.has("jobs-"+round, "a b a")
		o.awaitOutcome("jobs-"+round, "retried")
		o.await(`"streams"`, "group describe --json streams-"+round)
		o.await("subject-"+round, "consume _schemas --from-beginning --exit-at-end")
		for _, kind := range []string{"user", "acl", "quota"} {
			o.await("user-"+round, kind+" list --local "+o.dir)
		}
		for _, topic := range []string{savedTopic, "mirrored", "cloned-" + round} {
			o.node().checkRecords(o.t, topic, recordsAfter[round], savedValue)
		}
	}
}
