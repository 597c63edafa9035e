//go:build long

package groups

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/apache"
)

// A program runs the consumers of one library, and has no opinion on their results. It takes these commands:
//
//	start NAME MODE TOPIC [SETTING=VALUE]...    with the settings of the Java client; the client id is NAME
//	stop NAME
//	tool NAME CLASS [ARGUMENT]...               only Java
//
// In the mode "alone" a consumer reads partition 0 without a group. "group" and "pattern" subscribe, and commit
// automatically. "copy" writes the records into the topic with the name of its group, in transactions. "share" releases
// the first delivery of offsets that end in 3, rejects those that end in 7, and accepts the others.
//
// The events are lines that begin with "> NAME":
//
//	record TOPIC/PARTITION OFFSET VALUE         in "copy" after the commit, in "share" not for a release
//	gets|gives|loses [TOPIC/PARTITION]...
//	closed
//	failed REASON
//	printed CODE OUTPUT
type program func(command string)

// The libraries, with the names of run.sh.
const (
	java      = "java"
	confluent = "confluent-kafka"
	aiokafka  = "aiokafka"
	franz     = "franz-go"
	shopify   = "sarama"
)

func startProgram(t *testing.T, library string, seeds []string, j *judge) program {
	t.Helper()
	bootstrap := strings.Join(seeds, ",")
	switch library {
	case java:
		return external(t, j, "java", "-Xmx384m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp",
			apache.ToolsClassPath(t), "testdata/Members.java", bootstrap)
	case confluent, aiokafka:
		return external(t, j, "../.venv-"+library+"/bin/python", "testdata/members.py", library, bootstrap)
	case franz:
		return internal(t, j, seeds, (*goConsumer).franz)
	case shopify:
		return internal(t, j, seeds, (*goConsumer).sarama)
	}
	t.Fatalf("no library %q", library)
	return nil
}

// external starts a process, which ends with its standard input.
func external(t *testing.T, j *judge, argv ...string) program {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	commands := testkit.Must(cmd.StdinPipe())
	events, end, err := os.Pipe()
	testkit.NoErr(t, err)
	cmd.Stdout, cmd.Stderr = end, end
	testkit.NoErr(t, cmd.Start())
	testkit.NoErr(t, end.Close())
	var others []string
	var wg sync.WaitGroup
	wg.Go(func() {
		lines := bufio.NewScanner(events)
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			if event, ok := strings.CutPrefix(lines.Text(), "> "); ok {
				j.event(event)
			} else {
				others = append(others, lines.Text())
			}
		}
		j.fault("%s has ended", argv[0])
	})
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // a tool may still run
		_ = cmd.Wait()
		wg.Wait()
		_ = events.Close()
		if t.Failed() {
			t.Logf("the output of %s ends with:\n%s", argv[0], strings.Join(others[max(0, len(others)-20):], "\n"))
		}
	})
	return func(command string) {
		_, _ = io.WriteString(commands, command+"\n") // the judge learns if the process has ended
	}
}

// goConsumer is a consumer in this process.
type goConsumer struct {
	name, mode, topic string
	settings          map[string]string
	seeds             []string
	judge             *judge
}

func internal(t *testing.T, j *judge, seeds []string, run func(*goConsumer, context.Context) error) program {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	stops := map[string]func(){}
	return func(command string) {
		words := strings.Fields(command)
		if words[0] == "stop" {
			stops[words[1]]()
			return
		}
		c := &goConsumer{name: words[1], mode: words[2], topic: words[3], seeds: seeds, judge: j}
		c.settings = map[string]string{}
		for _, pair := range words[4:] {
			name, value, _ := strings.Cut(pair, "=")
			c.settings[name] = value
		}
		ctx, stop := context.WithCancel(t.Context())
		stops[c.name] = stop
		wg.Go(func() {
			if err := run(c, ctx); err != nil {
				j.event(fmt.Sprint(c.name, " failed ", err))
			}
			j.event(c.name + " closed")
		})
	}
}

func (c *goConsumer) record(topic string, partition int32, offset int64, value []byte) {
	c.judge.event(fmt.Sprintf("%s record %s/%d %d %s", c.name, topic, partition, offset, value))
}

func (c *goConsumer) report(verb string) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(ctx context.Context, cl *kgo.Client, topics map[string][]int32) {
		if verb == "gives" { // this function replaces the client's own, which commits
			_ = cl.CommitUncommittedOffsets(ctx) // the judge sees the result
		}
		event := c.name + " " + verb
		for topic, partitions := range topics {
			for _, p := range partitions {
				event += fmt.Sprintf(" %s/%d", topic, p)
			}
		}
		c.judge.event(event)
	}
}

func (c *goConsumer) franzOptions() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.SeedBrokers(c.seeds...), kgo.ClientID(c.name), kgo.ConsumeTopics(c.topic),
		kgo.MetadataMinAge(250 * time.Millisecond), kgo.FetchMaxWait(500 * time.Millisecond),
	}
	group := c.settings["group.id"]
	switch c.mode {
	case "alone":
		if age, err := time.ParseDuration(c.settings["metadata.max.age.ms"] + "ms"); err == nil {
			opts = append(opts, kgo.RecheckPreferredReplicaInterval(age))
		}
		return append(opts, kgo.Rack(c.settings["client.rack"]))
	case "share":
		return append(opts, kgo.ShareGroup(group))
	case "pattern":
		opts = append(opts, kgo.ConsumeRegex())
	}
	if c.settings["group.protocol"] == "consumer" {
		opts = append(opts, kgo.ServerSideBalancer())
	} else {
		opts = append(opts, kgo.HeartbeatInterval(300*time.Millisecond))
	}
	if id := c.settings["group.instance.id"]; id != "" {
		opts = append(opts, kgo.InstanceID(id))
	}
	return append(opts, kgo.ConsumerGroup(group), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(c.report("gets")),
		kgo.OnPartitionsRevoked(c.report("gives")), kgo.OnPartitionsLost(c.report("loses")))
}

func (c *goConsumer) franz(ctx context.Context) error {
	cl, err := kgo.NewClient(c.franzOptions()...)
	if err != nil {
		return err
	}
	defer cl.CloseAllowingRebalance()
	for ctx.Err() == nil {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil && ctx.Err() == nil {
			return err
		}
		for _, r := range fetches.Records() {
			if r.Offset%10 == 3 && r.DeliveryCount() == 1 {
				r.Ack(kgo.AckRelease)
				continue
			}
			if c.mode == "share" && r.Offset%10 == 7 {
				r.Ack(kgo.AckReject)
			} else if c.mode == "share" {
				r.Ack(kgo.AckAccept)
			}
			c.record(r.Topic, r.Partition, r.Offset, r.Value)
		}
		cl.AllowRebalance()
	}
	return nil
}

func (c *goConsumer) sarama(ctx context.Context) error {
	config := sarama.NewConfig()
	config.Version, config.ClientID, config.RackID = sarama.V3_6_0_0, c.name, c.settings["client.rack"]
	config.Consumer.Retry.Backoff = 200 * time.Millisecond
	consumer, err := sarama.NewConsumer(c.seeds, config)
	if err != nil {
		return err
	}
	defer func() { _ = consumer.Close() }()
	partition, err := consumer.ConsumePartition(c.topic, 0, sarama.OffsetOldest)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, partition.AsyncClose)
	for m := range partition.Messages() {
		c.record(m.Topic, m.Partition, m.Offset, m.Value)
	}
	if ctx.Err() == nil {
		return io.ErrUnexpectedEOF
	}
	return nil
}
