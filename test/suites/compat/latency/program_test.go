//go:build long

package latency

import (
	"bufio"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// A program runs the clients of one library, and has no opinion on their results. It prints "ready", and then takes
// these commands:
//
//	start TOPIC PARTITIONS                   an idempotent producer with the client id TOPIC, and a consumer in
//	                                         consumerRack with the client id TOPIC-consumer
//	send TOPIC NUMBER PARTITION KEY VALUE    KEY may be "null"; VALUE is hexadecimal
//	stop TOPIC
//
// The events are lines that begin with "> TOPIC":
//
//	acked NUMBER OFFSET                      OFFSET is negative if the client does not know it
//	failed NUMBER REASON
//	read PARTITION OFFSET VALUE
//	error REASON
type program func(command string)

// The libraries, with the names of run.sh.
const (
	java      = "java"
	confluent = "confluent-kafka"
	franz     = "franz-go"
)

const consumerSuffix = "-consumer"

func startProgram(t *testing.T, library string, seeds []string, event func(string)) program {
	t.Helper()
	bootstrap := strings.Join(seeds, ",")
	switch library {
	case java:
		return startProcess(t, event, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp",
			apache.ToolsClassPath(t), "testdata/Clients.java", bootstrap, consumerRack)
	case confluent:
		return startProcess(t, event, "../.venv-confluent-kafka/bin/python", "testdata/clients.py", bootstrap,
			consumerRack)
	case franz:
		return startFranz(t, event, seeds)
	}
	t.Fatalf("no library %q", library)
	return nil
}

// startProcess starts a program, waits until it is ready, and passes its events on.
func startProcess(t *testing.T, event func(string), name string, args ...string) program {
	t.Helper()
	cmd := exec.Command(name, args...)
	harness.DiesWithParent(cmd)
	commands := testkit.Must(cmd.StdinPipe())
	output, end, err := os.Pipe()
	testkit.NoErr(t, err)
	cmd.Stdout, cmd.Stderr = end, end
	testkit.NoErr(t, cmd.Start())
	testkit.NoErr(t, end.Close())

	var log []string
	var wg sync.WaitGroup
	ready, ended := make(chan struct{}), make(chan struct{})
	wg.Go(func() {
		defer close(ended)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			if line, ok := strings.CutPrefix(lines.Text(), "> "); ok {
				event(line)
			} else if line == "ready" {
				close(ready)
			} else {
				log = append(log[max(0, len(log)-19):], lines.Text())
			}
		}
		if t.Context().Err() == nil {
			t.Errorf("%s has ended", name)
		}
	})
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()
		wg.Wait()
		_ = output.Close()
		if t.Failed() {
			t.Logf("the output of %s ends with:\n%s", name, strings.Join(log, "\n"))
		}
	})

	select {
	case <-ready:
	case <-ended:
		t.FailNow()
	}
	return func(command string) {
		_, _ = io.WriteString(commands, command+"\n") // the reader above reports a process that has ended
	}
}

// newClient returns a client of franz-go for the nodes behind the proxy.
func newClient(seeds []string, opts ...kgo.Opt) *kgo.Client {
	return testkit.Must(kgo.NewClient(append(opts, kgo.SeedBrokers(seeds...),
		kgo.MetadataMinAge(250*time.Millisecond), // the default would add 5 s to each round
		kgo.AlwaysRetryEOF(),                     // the proxy accepts connections for a dead node, and closes them
	)...))
}

// fromStart makes a client consume all partitions of a topic.
func fromStart(topic string, partitions int) kgo.Opt {
	offsets := map[int32]kgo.Offset{}
	for p := range int32(partitions) {
		offsets[p] = kgo.NewOffset().At(0)
	}
	return kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: offsets})
}

// startFranz returns a program that runs in this process.
func startFranz(t *testing.T, event func(string), seeds []string) program {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	var mu sync.Mutex
	producers, stops := map[string]*kgo.Client{}, map[string]func(){}

	return func(command string) {
		mu.Lock()
		defer mu.Unlock()
		words := strings.Fields(command)
		switch topic := words[1]; words[0] {
		case "start":
			ctx, stop := context.WithCancel(t.Context())
			producer := newClient(seeds, kgo.ClientID(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
			producers[topic], stops[topic] = producer, stop
			wg.Go(func() {
				defer producer.Close()
				consumeWithFranz(ctx, event, seeds, topic, testkit.Must(strconv.Atoi(words[2])))
			})
		case "send":
			r := &kgo.Record{
				Topic: topic, Partition: int32(testkit.Must(strconv.Atoi(words[3]))),
				Value: testkit.Must(hex.DecodeString(words[5])),
			}
			if words[4] != "null" {
				r.Key = []byte(words[4])
			}
			producers[topic].TryProduce(context.Background(), r, func(r *kgo.Record, err error) {
				if err != nil {
					event(fmt.Sprintf("%s failed %s %v", topic, words[2], err))
				} else {
					event(fmt.Sprintf("%s acked %s %d", topic, words[2], r.Offset))
				}
			})
		case "stop":
			stops[topic]()
		}
	}
}

func consumeWithFranz(ctx context.Context, event func(string), seeds []string, topic string, partitions int) {
	consumer := newClient(seeds, kgo.ClientID(topic+consumerSuffix), kgo.Rack(consumerRack),
		fromStart(topic, partitions), kgo.FetchMaxWait(500*time.Millisecond))
	defer consumer.Close()
	for ctx.Err() == nil {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil && ctx.Err() == nil {
			event(fmt.Sprintf("%s error the consumer has got %v", topic, err))
		}
		for _, r := range fetches.Records() {
			event(fmt.Sprintf("%s read %d %d %x", topic, r.Partition, r.Offset, r.Value))
		}
	}
}
