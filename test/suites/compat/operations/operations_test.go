//go:build long && unix

// Package operations runs real consumers through the operations that could make them miss a record. It compares what
// they process with what was acknowledged. The consumers commit in batches. All their other settings are defaults,
// unless an operation names one, so auto.offset.reset is latest.
//
// CHRONIK_TEST_CLIENTS names the libraries: java and confluent-kafka. 'make compat' installs them.
package operations

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var operations = map[string]func(*scene){
	"skip": skip, "recreate": recreate, "second-topic": migrateSecondTopic, "share-group": migrateShareGroup,
	"partitions": addPartitions, "tombstones": sendTombstones, "reset": reset, "restore": restore,
	"erase-committed": erase("read_committed"), "erase-uncommitted": erase("read_uncommitted"),
}

func TestNoRecordIsMissed(t *testing.T) {
	libraries := strings.Fields(os.Getenv("CHRONIK_TEST_CLIENTS"))
	if len(libraries) == 0 {
		t.Skip("needs other programs: make compat")
	}
	source := harness.Start(t, harness.Options{Nodes: 1, Set: []string{"object_store.url=file://" + t.TempDir()}})
	target := harness.Start(t, harness.Options{Nodes: 1})

	for _, library := range libraries {
		for name, operation := range operations {
			t.Run(library+"/"+name, func(t *testing.T) {
				t.Parallel()
				operation(&scene{t: t, library: library, name: library + "-" + name, source: source, target: target})
			})
		}
	}
}

// create creates a topic in the source, which the group reads from its first record.
func (s *scene) create(topic, flags string) {
	s.t.Helper()
	s.must(s.source, "topic create "+topic+" "+flags)
	s.must(s.source, "group reset NAME --create --to earliest --topic "+topic)
}

// withBacklog lets the group process 40 records of a new topic. 60 further ones wait for it.
func (s *scene) withBacklog() (waiting []string) {
	s.t.Helper()
	s.create("NAME", "--partitions 2")
	s.write(s.source, s.name, 2, 40)
	s.finish(s.start(s.source, "consume", s.name))
	return s.write(s.source, s.name, 2, 60)
}

// skip frees a consumer that fails in the middle of a batch. Each record is processed or saved.
func skip(s *scene) {
	s.create("NAME", "--partitions 1")
	s.must(s.source, "topic create NAME-saved --partitions 1")
	s.write(s.source, s.name, 1, 17)
	s.send(s.source, s.name, 1, "poison")
	s.write(s.source, s.name, 1, 22)
	failing := s.start(s.source, "consume", s.name)
	s.await(func() error {
		if failing.events("fails") == nil {
			return errors.New("the consumer has not reached offset 17")
		}
		return nil
	})
	s.stop(failing)

	const line = "group skip NAME --topic NAME --partition 0"
	for _, flags := range []string{"", " --offset 17"} {
		if out, err := s.source.CLI(s.words(line + flags)...); err == nil {
			s.t.Fatalf("the skip drops good records without consent: %s", out)
		}
	}
	uncommitted := 17 - len(failing.events("processed"))
	s.must(s.source, fmt.Sprint(line, " --offset 17 --copy-to NAME-saved --pass-over ", uncommitted))
	s.excuse(strings.Fields(s.must(s.source, "consume NAME-saved --from-beginning --exit-at-end"))...)
	s.finish(s.start(s.source, "consume", s.name))
}

// recreate gives a group a new topic with the old name. It has no offsets there, so it needs earliest.
func recreate(s *scene) {
	s.excuse(s.withBacklog()...)
	s.must(s.source, "topic delete NAME --yes")
	s.must(s.source, "topic create NAME --partitions 2")
	s.write(s.source, s.name, 2, 100)
	s.finish(s.start(s.source, "consume", s.name, "auto.offset.reset=earliest"))
}

// awaitMirrored waits until the target has n records of a topic.
func (s *scene) awaitMirrored(topic string, n int) {
	s.t.Helper()
	s.await(func() error {
		out, err := s.target.CLI(s.words("consume " + topic + " --from-beginning --exit-at-end")...)
		if got := len(strings.Fields(out)); err == nil && got != n {
			return fmt.Errorf("the mirror has %d of %d records", got, n)
		}
		return err
	})
}

func (s *scene) createMirror() {
	s.t.Helper()
	s.must(s.target, "mirror create NAME --topics NAME --groups NAME --from "+s.source.Bootstrap()[0])
	s.awaitMirrored("NAME", 100)
}

// migrateSecondTopic moves a group to another cluster, one topic after the other.
func migrateSecondTopic(s *scene) {
	second := s.name + "-second"
	s.create(second, "--partitions 2")
	s.write(s.source, second, 2, 40)
	s.finish(s.start(s.source, "consume", second))
	s.withBacklog()

	s.createMirror()
	s.finish(s.start(s.target, "consume", s.name))

	s.write(s.source, second, 2, 60)
	s.must(s.target, "mirror alter NAME --topics NAME,"+second)
	s.awaitMirrored(second, 100)
	both := s.start(s.target, "consume", s.name+","+second)
	s.catchUp()
	s.must(s.target, "mirror promote NAME --all")
	s.write(s.target, second, 2, 20)
	s.finish(both)
}

// migrateShareGroup cuts a queue over while records wait.
func migrateShareGroup(s *scene) {
	s.must(s.source, "topic create NAME --partitions 2")
	s.must(s.source, "group reset NAME --create --share --to earliest --topic NAME")
	s.write(s.source, s.name, 2, 40)
	s.finish(s.start(s.source, "share", s.name))
	s.write(s.source, s.name, 2, 60)

	s.createMirror()
	s.must(s.target, "mirror promote NAME --all")
	s.write(s.target, s.name, 2, 20)
	s.finish(s.start(s.target, "share", s.name))
}

// addPartitions writes to new partitions before a running consumer knows them. By default, it would learn of them
// after five minutes.
func addPartitions(s *scene) {
	s.withBacklog()
	running := s.start(s.source, "consume", s.name, "metadata.max.age.ms=2000")
	s.catchUp()

	testkit.NoErr(s.t, running.cmd.Process.Signal(syscall.SIGSTOP))
	s.must(s.source, "topic alter NAME --partitions 4")
	s.write(s.source, s.name, 4, 100)
	testkit.NoErr(s.t, running.cmd.Process.Signal(syscall.SIGCONT))
	s.finish(running)
}

// sendTombstones deletes keys that the library has written before and after partitions were added. In each partition
// that has a key, and in no other, the consumer must get a tombstone behind its values.
func sendTombstones(s *scene) {
	const keys = 20
	s.must(s.source, "topic create NAME --partitions 3 --config cleanup.policy=compact "+
		"--config min.compaction.lag.ms=1h")
	var tombstones strings.Builder
	for round := range 2 {
		producer := s.run(s.source, "produce", s.name)
		for key := range keys {
			value := fmt.Sprint("address-", round, "-", key)
			fmt.Fprintf(producer.input, "customer-%d %s\n", key, value)
			s.owed = append(s.owed, value)
		}
		s.stop(producer)
		s.must(s.source, fmt.Sprint("topic alter NAME --partitions ", 6+round))
	}
	for key := range keys {
		fmt.Fprintf(&tombstones, `{"key":"customer-%d","value":null}`+"\n", key)
	}
	testkit.Must(s.source.CLIInput(tombstones.String(), "produce", s.name, "--input", "json"))
	s.write(s.source, s.name, 7, 7) // the consumer has read a partition when it has this record

	s.must(s.source, "group reset NAME --create --to earliest --topic NAME")
	consumer := s.start(s.source, "consume", s.name)
	s.catchUp()
	s.stop(consumer)
	table := map[string]bool{}
	for _, words := range consumer.events("processed") {
		switch place, value := words[1]+" in partition "+words[0], words[2]; {
		case strings.HasPrefix(value, "address"):
			table[place] = true
		case value == "null" && !table[place]:
			s.t.Errorf("a tombstone for %s, which has no value there", place)
		case value == "null":
			delete(table, place)
		}
	}
	if len(table) > 0 {
		s.t.Errorf("these keys keep their values: %v", table)
	}
}

// reset confirms a reset to the latest offsets after more records have arrived. Only those of the preview are skipped.
func reset(s *scene) {
	s.excuse(s.withBacklog()...)
	post := func(flag string, body []byte) []byte {
		url := fmt.Sprintf("http://%s/v1/groups/reset?group=%s&topic=%[2]s&to=latest&%s=true", s.source.Node(1).Admin,
			s.name, flag)
		req := testkit.Must(http.NewRequestWithContext(s.t.Context(), http.MethodPost, url, bytes.NewReader(body)))
		req.Close = true
		resp := testkit.Must(http.DefaultClient.Do(req))
		defer func() { _ = resp.Body.Close() }()
		answer := testkit.Must(io.ReadAll(resp.Body))
		if resp.StatusCode != http.StatusOK {
			s.t.Fatalf("%s: %s: %s", url, resp.Status, answer)
		}
		return answer
	}
	preview := post("dry_run", nil)
	s.write(s.source, s.name, 2, 670)
	post("previewed", preview)
	s.finish(s.start(s.source, "consume", s.name))
}

// restore brings a deleted topic back, with the backlog of its group.
func restore(s *scene) {
	s.withBacklog()
	s.must(s.source, "backup now")
	s.must(s.source, "topic delete NAME --yes")
	s.must(s.source, "backup restore NAME")
	s.write(s.source, s.name, 2, 20)
	s.finish(s.start(s.source, "consume", s.name))
}
