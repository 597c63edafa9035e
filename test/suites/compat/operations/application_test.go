//go:build long && unix

package operations

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// An application is a process with the arguments MODE BOOTSTRAP TOPIC,... [SETTING=VALUE]... It ends with its input.
//
//	consume    commits after ten records, and when no more arrive. It ends without a commit at the value "poison"
//	share      reads in a share group, and accepts the records of each poll
//	produce    sends each line KEY VALUE with the library's own partitioner
//
// Its events are the lines "> processed PARTITION KEY VALUE" and "> fails OFFSET". A missing value is "null".
type application struct {
	cmd   *exec.Cmd
	input io.WriteCloser
	// log has the library's messages, which could otherwise split the line of an event. Read it after the end.
	log bytes.Buffer

	mu     sync.Mutex
	output bytes.Buffer
}

// Write takes the events of the process.
func (a *application) Write(b []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.output.Write(b)
}

func (a *application) text() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.output.String()
}

// events returns the words of each event of a kind.
func (a *application) events(kind string) (all [][]string) {
	for line := range strings.Lines(a.text()) {
		if rest, is := strings.CutPrefix(line, "> "+kind+" "); is && strings.HasSuffix(line, "\n") {
			all = append(all, strings.Fields(rest))
		}
	}
	return all
}

// scene is one operation with one library. Its topics and groups have names of their own.
type scene struct {
	t              *testing.T
	library, name  string
	source, target *harness.Cluster

	// owed are the values that the group must process, and started are all its consumers so far.
	owed    []string
	started []*application
	written int
}

func (s *scene) run(c *harness.Cluster, mode, topics string, settings ...string) *application {
	s.t.Helper()
	argv := []string{"../.venv-confluent-kafka/bin/python", "testdata/batches.py"}
	if s.library == "java" {
		classes := "../java/target/classes:" + string(testkit.Must(os.ReadFile("../java/target/classpath")))
		// The heap has its default size. Until its first heartbeat is answered, as after a cutover, a share consumer
		// spins and queues events without a bound (KAFKA-21031).
		argv = []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes, "Batches"}
	}
	argv = slices.Concat(argv, []string{mode, strings.Join(c.Bootstrap(), ","), topics}, settings)

	a := &application{cmd: exec.CommandContext(s.t.Context(), argv[0], argv[1:]...)}
	a.input = testkit.Must(a.cmd.StdinPipe())
	a.cmd.Stdout, a.cmd.Stderr = a, &a.log
	testkit.NoErr(s.t, a.cmd.Start())
	s.t.Cleanup(func() {
		_ = a.cmd.Wait() // the test's context has killed it, unless it was stopped before
		if text := a.log.String(); s.t.Failed() {
			s.t.Logf("the log of an application ends with:\n%s", text[max(0, len(text)-1500):])
		}
	})
	return a
}

// start starts a member of the scene's group.
func (s *scene) start(c *harness.Cluster, mode, topics string, settings ...string) *application {
	s.t.Helper()
	a := s.run(c, mode, topics, append(settings, "group.id="+s.name)...)
	s.started = append(s.started, a)
	return a
}

// stop ends an application in order.
func (s *scene) stop(a *application) {
	s.t.Helper()
	testkit.NoErr(s.t, a.input.Close())
	defer time.AfterFunc(harness.Deadline(time.Minute), func() { _ = a.cmd.Process.Kill() }).Stop()
	testkit.NoErr(s.t, a.cmd.Wait())
}

// await fails the scene unless a condition comes true.
func (s *scene) await(check func() error) {
	s.t.Helper()
	end := time.Now().Add(harness.Deadline(time.Minute))
	for err := check(); err != nil; err = check() {
		if time.Now().After(end) {
			s.t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// write sends n new values to the partitions in turn, and returns them. The group owes them once they are acknowledged.
func (s *scene) write(c *harness.Cluster, topic string, partitions, n int) (values []string) {
	s.t.Helper()
	for range n {
		values = append(values, fmt.Sprint("v", s.written))
		s.written++
	}
	s.send(c, topic, partitions, values...)
	return values
}

func (s *scene) send(c *harness.Cluster, topic string, partitions int, values ...string) {
	s.t.Helper()
	var records []*kgo.Record
	for i, value := range values {
		r := kgo.KeyStringRecord(value, value)
		r.Topic, r.Partition = topic, int32(i%partitions)
		records = append(records, r)
	}
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), records...).FirstErr())
	s.owed = append(s.owed, values...)
}

// excuse takes values from those that the group owes.
func (s *scene) excuse(values ...string) {
	s.owed = slices.DeleteFunc(s.owed, func(v string) bool { return slices.Contains(values, v) })
}

// balance returns the values that the group still owes, and those that it has processed too often.
func (s *scene) balance() (missing, surplus []string) {
	missing = slices.Clone(s.owed)
	for _, a := range s.started {
		for _, words := range a.events("processed") {
			if i := slices.Index(missing, words[2]); i >= 0 {
				missing = slices.Delete(missing, i, i+1)
			} else {
				surplus = append(surplus, words[2])
			}
		}
	}
	return missing, surplus
}

// catchUp waits until the group has processed all that it owes.
func (s *scene) catchUp() {
	s.t.Helper()
	s.await(func() error {
		if missing, _ := s.balance(); len(missing) > 0 {
			return fmt.Errorf("the group has missed %d of %d records: %v", len(missing), len(s.owed), missing)
		}
		return nil
	})
}

// finish stops a consumer when the group has caught up. Each record must have been processed exactly once.
func (s *scene) finish(a *application) {
	s.t.Helper()
	s.catchUp()
	s.stop(a)
	if _, surplus := s.balance(); len(surplus) > 0 {
		s.t.Fatalf("the group has processed these records again, or against the operation: %v", surplus)
	}
}

// must runs a command that must succeed. NAME stands for the name of the scene.
func (s *scene) must(c *harness.Cluster, line string) string {
	s.t.Helper()
	out, err := c.CLI(s.words(line)...)
	testkit.NoErr(s.t, err)
	return out
}

func (s *scene) words(line string) []string {
	return strings.Fields(strings.ReplaceAll(line, "NAME", s.name))
}
