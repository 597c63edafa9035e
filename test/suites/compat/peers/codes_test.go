//go:build long

package peers

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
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

// kept has the answers of Apache Kafka. 'make compat WHAT=kafka' compares them with a running one.
const kept = "testdata/kafka.txt"

// question is a request in a state of a transaction. Its words are those of the kept file.
type question struct{ client, state, request, epoch string }

func (q question) String() string {
	return fmt.Sprintf("client %s, %s, %s, %s", q.client, q.state, q.request, q.epoch)
}

var (
	states   = []string{"none", "open", "committed", "aborted", "timed out", "fenced"}
	requests = []string{
		"init", "add partition", "add offsets", "produce", "produce elsewhere", "commit offsets", "commit", "abort",
	}
	epochs = []string{"right epoch", "older epoch", "newer epoch", "unknown producer"}
)

func questions() (qs []question) {
	for _, v := range []versions{oldest, older, newest} {
		for _, state := range states {
			for _, request := range requests {
				if v.joins() && strings.HasPrefix(request, "add ") {
					continue
				}
				for _, epoch := range epochs {
					if request == "init" && v.init < 3 && epoch != epochs[0] {
						continue // the request has no epoch
					}
					qs = append(qs, question{v.name, state, request, epoch})
				}
			}
		}
	}
	return qs
}

// put brings a new producer into the state of the question.
func put(t *testing.T, addr string, q question, name string) *producer {
	t.Helper()
	v := map[string]versions{oldest.name: oldest, older.name: older, newest.name: newest}[q.client]
	p := &producer{conn: dial(t, addr), versions: v, name: name, timeout: 10 * time.Minute}
	p.start()
	p.start() // so that there is an older epoch
	if q.state == "none" {
		return p
	}
	if q.state == "timed out" {
		// longer if the machine was too slow to begin the transaction
		for p.timeout = 2 * time.Second; ; p.timeout *= 2 {
			p.start()
			if err := p.write(); err == nil {
				return p
			}
		}
	}
	testkit.NoErr(t, p.write())
	switch q.state {
	case "committed", "aborted":
		p.end(q.state == "committed")
	case "fenced":
		successor := *p
		successor.start()
		p.settle()
	}
	return p
}

// ask returns the answer to the question as text.
func ask(p *producer, q question) string {
	if q.state == "timed out" {
		p.settle()
	}
	id, epoch := p.id, p.epoch
	switch q.epoch {
	case "older epoch":
		epoch--
	case "newer epoch":
		epoch++
	case "unknown producer":
		id += 1_000_000
	}
	var req kmsg.Request
	switch q.request {
	case "init":
		req = p.initRequest(id, epoch)
		if p.init < 3 {
			req = p.initRequest(-1, -1)
		}
	case "add partition":
		req = p.addPartitionRequest(id, epoch)
	case "add offsets":
		req = p.addOffsetsRequest(id, epoch)
	case "produce":
		req = p.produceRequest(id, epoch, 0)
	case "produce elsewhere":
		req = p.produceRequest(id, epoch, 1)
	case "commit offsets":
		req = p.offsetsRequest(id, epoch)
	case "commit", "abort":
		req = p.endRequest(id, epoch, q.request == "commit")
	}
	newID, newEpoch, err := p.do(req)
	var refused *kerr.Error
	switch {
	case errors.As(err, &refused):
		return refused.Message
	case newEpoch < 0:
		return "done"
	case newID != p.id:
		return fmt.Sprintf("done, another producer id, epoch %d", newEpoch)
	default:
		return fmt.Sprintf("done, epoch %+d", newEpoch-p.epoch)
	}
}

// askAll returns the answers of a server with one node to all questions. Each has a producer of its own. All producers
// are put into their state first, so that their timeouts pass together.
func askAll(t *testing.T, addr string) map[question]string {
	t.Helper()
	findCoordinators(t, addr)
	producers := map[question]*producer{}
	for i, q := range questions() {
		producers[q] = put(t, addr, q, fmt.Sprint("p-", i))
	}
	answers := map[question]string{}
	for _, q := range questions() {
		answers[q] = ask(producers[q], q)
	}
	return answers
}

func format(answers map[question]string) string {
	var w strings.Builder
	for _, q := range questions() {
		fmt.Fprintf(&w, "%s: %s\n", q, answers[q])
	}
	return w.String()
}

func readKept(t *testing.T) map[string]string {
	t.Helper()
	b, err := os.ReadFile(kept)
	testkit.NoErr(t, err)
	answers := map[string]string{}
	for line := range strings.Lines(string(b)) {
		q, a, _ := strings.Cut(strings.TrimSpace(line), ": ")
		answers[q] = a
	}
	return answers
}

// TestAnswers compares Chronik's answers with those of Apache Kafka.
func TestAnswers(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.CreateTopic(topic, 2)
	answers := askAll(t, c.Bootstrap()[0])
	kafka := readKept(t)
	seen := map[int]bool{}
	for _, q := range questions() {
		want, got := kafka[q.String()], answers[q]
		if want == got {
			continue
		}
		i := slices.IndexFunc(differences, func(d difference) bool { return d.matches(q, want, got) })
		seen[i] = true
		if i < 0 {
			t.Errorf("%s: Kafka answers %q, Chronik %q", q, want, got)
		}
	}
	for i, d := range differences {
		if !seen[i] {
			t.Errorf("there is no such difference any more: %+v", d)
		}
	}
}

func needJava(t *testing.T) {
	t.Helper()
	if os.Getenv("CHRONIK_TEST_KAFKA") == "" {
		t.Skip("needs java and mvn: make compat WHAT=kafka")
	}
}

// startKafka starts one node of Apache Kafka with a topic.
func startKafka(t *testing.T) (addr string) {
	t.Helper()
	addr = startKafkaWith(t, apache.Options{})
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	testkit.NoErr(t, err)
	defer cl.Close()
	_, err = kadm.NewClient(cl).CreateTopic(t.Context(), 2, 1, nil, topic)
	testkit.NoErr(t, err)
	return addr
}

// startKafkaWith starts one node of the newest Apache Kafka, and returns its address for clients.
func startKafkaWith(t *testing.T, o apache.Options) (addr string) {
	t.Helper()
	needJava(t)
	o.Nodes = 1
	return apache.Start(t, o).Addr(1)
}

// TestKafkaAnswers compares the kept answers with those of a running Apache Kafka.
func TestKafkaAnswers(t *testing.T) {
	got := format(askAll(t, startKafka(t)))
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		testkit.NoErr(t, os.WriteFile(kept, []byte(got), 0o644))
		return
	}
	want, err := os.ReadFile(kept)
	testkit.NoErr(t, err)
	if got != string(want) {
		t.Errorf("Kafka's answers differ from %s; CHRONIK_TEST_UPDATE=1 writes them:\n%s", kept, got)
	}
}
