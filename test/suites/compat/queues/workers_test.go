//go:build long

package queues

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

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/check/waiting"
)

// A program runs workers, and has no opinion on their results. Its arguments are the addresses of the nodes, the limit
// of records for a poll, and the milliseconds between two renewals. It takes these commands:
//
//	start QUEUE NAME LIBRARY    QUEUE is the name of the topic and of the share group
//	finish QUEUE                a job with the value "long" lasts until this command; all others end at once
//
// A job with the value "fails" is released at its first delivery. The events are lines that begin with "> NAME":
//
//	polled NUMBER
//	begins OFFSET CHECKSUM N    the CRC-32 of the key, the value and the values of the headers, and the delivery count.
//	                            All jobs of a poll begin at once, because the worker has their locks from then on
//	confirmed OFFSET            the leader has confirmed that the job is accepted
//	refused OFFSET REASON       an acknowledgement or a renewal has failed
//	lacks FEATURE               the library has no API for it
//	failed REASON
type program func(command string)

// The libraries.
const (
	java      = "java"
	spring    = "spring"
	franz     = "franz-go"
	confluent = "confluent-kafka"
)

const python = "../.venv-confluent-kafka/bin/python"

// startPrograms returns the program of each library. Java and Spring share a process.
func (s *scene) startPrograms(libraries []string, renewal time.Duration) map[string]program {
	s.t.Helper()
	args := []string{strings.Join(s.cluster.Bootstrap(), ","), fmt.Sprint(limit), fmt.Sprint(renewal.Milliseconds())}
	programs := map[string]program{}
	for _, library := range libraries {
		switch library {
		case java:
			classes := "java/target/classes:" + string(testkit.Must(os.ReadFile("java/target/classpath")))
			flags := []string{"-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes, "Workers"}
			programs[java] = external(s.t, s.judge.event, "java", append(flags, args...)...)
			programs[spring] = programs[java]
		case confluent:
			programs[confluent] = external(s.t, s.judge.event, python,
				append([]string{"testdata/workers.py"}, args...)...)
		case franz:
			programs[franz] = s.franzProgram(renewal)
		default:
			s.t.Fatalf("no library %q", library)
		}
	}
	return programs
}

// external starts a process and passes its events on. Its end is the event "NAME failed".
func external(t *testing.T, event func(string), name string, args ...string) program {
	t.Helper()
	cmd := exec.Command(name, args...)
	commands := testkit.Must(cmd.StdinPipe())
	output, end, err := os.Pipe()
	testkit.NoErr(t, err)
	cmd.Stdout, cmd.Stderr = end, end
	testkit.NoErr(t, cmd.Start())
	testkit.NoErr(t, end.Close())
	var others []string
	var wg sync.WaitGroup
	wg.Go(func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			if line, ok := strings.CutPrefix(lines.Text(), "> "); ok {
				event(line)
			} else {
				others = append(others, lines.Text())
			}
		}
		event(name + " failed and has ended")
	})
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()
		wg.Wait()
		_ = output.Close()
		if t.Failed() {
			t.Logf("the output of %s ends with:\n%s", name, strings.Join(others[max(0, len(others)-20):], "\n"))
		}
	})
	return func(command string) {
		_, _ = io.WriteString(commands, command+"\n") // the judge learns if the process has ended
	}
}

// franzWorker is a worker in this process.
type franzWorker struct {
	name     string
	judge    *judge
	client   *kgo.Client
	renewal  time.Duration
	finished <-chan struct{}

	mu  sync.Mutex
	err error // the result of the last acknowledgement
}

func (s *scene) franzProgram(renewal time.Duration) program {
	var wg sync.WaitGroup
	s.t.Cleanup(wg.Wait)
	finished := map[string]chan struct{}{}
	return func(command string) {
		words := strings.Fields(command)
		queue := words[1]
		if words[0] == "finish" {
			close(finished[queue])
			return
		}
		if finished[queue] == nil {
			finished[queue] = make(chan struct{})
		}
		w := &franzWorker{name: words[2], judge: s.judge, renewal: renewal, finished: finished[queue]}
		w.client = s.cluster.Client(kgo.ClientID(w.name), kgo.ShareGroup(queue), kgo.ConsumeTopics(queue),
			kgo.ShareMaxRecords(limit), kgo.ShareMaxRecordsStrict(), kgo.ShareAckCallback(w.acknowledged))
		wg.Go(func() { w.run(s.t.Context()) })
	}
}

func (w *franzWorker) event(format string, args ...any) {
	w.judge.event(w.name + " " + fmt.Sprintf(format, args...))
}

func (w *franzWorker) run(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := w.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			w.event("failed %v", err)
		}
		w.event("polled %d", fetches.NumRecords())
		for _, job := range fetches.Records() {
			w.event("begins %d %s %d", job.Offset, checksum(job), job.DeliveryCount())
		}
		for _, job := range fetches.Records() {
			if string(job.Value) == waiting.Failing && job.DeliveryCount() == 1 {
				w.send(ctx, job, kgo.AckRelease)
				continue
			}
			for !w.work(ctx, job) {
				w.send(ctx, job, kgo.AckRenew)
			}
			w.send(ctx, job, kgo.AckAccept)
		}
	}
}

// work works on a job until it is done or its lock needs a renewal. It reports whether the job is done.
func (w *franzWorker) work(ctx context.Context, job *kgo.Record) bool {
	if string(job.Value) != longJob {
		return true
	}
	select {
	case <-time.After(w.renewal):
		return false
	case <-w.finished:
	case <-ctx.Done():
	}
	return true
}

func (w *franzWorker) acknowledged(_ *kgo.Client, results kgo.ShareAckResults) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = results.Error()
}

// send acknowledges one job and waits for the result, because the callback does not name offsets.
func (w *franzWorker) send(ctx context.Context, job *kgo.Record, status kgo.AckStatus) {
	job.Ack(status)
	if w.client.FlushAcks(ctx) != nil {
		return // the test has ended
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		w.event("refused %d %v", job.Offset, w.err)
	} else if status == kgo.AckAccept {
		w.event("confirmed %d", job.Offset)
	}
}
