//go:build bench

package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

const (
	perSubject   = 100  // versions
	rate         = 1000 // reads per second
	reads        = 10 * rate
	producers    = 50
	small, large = 10_000, 100_000
)

// TestSchemas measures the schema registry of three nodes.
func TestSchemas(t *testing.T) {
	var rows []string
	row := func(name, wanted, format string, values ...any) {
		rows = append(rows, fmt.Sprintf("| %s | %s | %s |", name, fmt.Sprintf(format, values...), wanted))
	}
	t.Run("small", func(t *testing.T) {
		r := startRegistry(t, small)
		leader, other := r.roles()
		row("`GET /schemas/ids/{id}`, 10,000 schemas, 1,000 requests/s: p99 on the leader; through another node",
			"2; 5 ms", "%.1f; %.1f ms", r.read(leader), r.read(other))
		row("register a new version in a subject with 100: p99", "20 ms", "%.1f ms", r.register(leader))
		f := r.failOver()
		row("10,000 versions: from the new leader to its first answer; from kill -9 of the old one", "0.3 s",
			"%.2f; %.2f s", f.load, f.total)
	})
	t.Run("large", func(t *testing.T) {
		f := startRegistry(t, large).failOver()
		row("the same with 100,000 versions", "3 s", "%.2f; %.2f s", f.load, f.total)
		row("memory of the leader with 100,000 versions: heap; RSS", "+40 MiB", "%+.0f; %+.0f MiB", f.heap, f.rss)
	})
	fmt.Printf("| | measured | wanted |\n|---|---:|---:|\n%s\n", strings.Join(rows, "\n"))
}

type registry struct {
	*harness.Cluster
	web      *http.Client
	versions int
}

// startRegistry fills _schemas like another registry would, and takes it over.
func startRegistry(t *testing.T, versions int) *registry {
	r := &registry{Cluster: harness.Start(t, harness.Options{}), versions: versions}
	r.web = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100, MaxConnsPerHost: 100}}
	t.Cleanup(r.web.CloseIdleConnections)
	r.CreateTopic("_schemas", 1, "cleanup.policy=compact")
	records := make([]*kgo.Record, versions)
	for i := range records {
		subject, version := i/perSubject, i%perSubject+1
		name := fmt.Sprintf(`"subject":"topic%d-value","version":%d`, subject, version)
		records[i] = &kgo.Record{
			Topic: "_schemas", Key: fmt.Appendf(nil, `{"keytype":"SCHEMA",%s,"magic":1}`, name),
			Value: fmt.Appendf(nil, `{%s,"id":%d,"schema":%s,"deleted":false}`, name, i+1, text(subject, version)),
		}
	}
	// Registries write one record at a time, without compression. Many producers write such batches sooner than one.
	var wg sync.WaitGroup
	for part := range slices.Chunk(records, versions/producers) {
		producer := r.Client(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(1500))
		wg.Go(func() {
			if err := producer.ProduceSync(t.Context(), part...).FirstErr(); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	node := r.Node(1)
	r.Eventually(time.Minute, "the takeover", func() error {
		return r.send(node, http.MethodPut, "/chronik/writer", `{"writer":"chronik"}`)
	})
	return r
}

// text returns an Avro schema of 20 fields and 750 bytes as a JSON string. All versions of a subject are compatible.
func text(subject, version int) []byte {
	var fields strings.Builder
	for i := range 19 {
		fmt.Fprintf(&fields, `{"name":"field%d","type":"string"},`, i)
	}
	return testkit.Must(json.Marshal(fmt.Sprintf(
		`{"type":"record","name":"Event%d","fields":[%s{"name":"note%d","type":"string","default":""}]}`,
		subject, &fields, version)))
}

func (r *registry) send(to harness.Node, method, path, body string) error {
	req, err := http.NewRequestWithContext(r.TB.Context(), method, "http://"+to.Registry+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := r.web.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	answer, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, answer)
	}
	return err
}

// roles returns the leader of _schemas and another node.
func (r *registry) roles() (leader, other harness.Node) {
	var id int
	r.Eventually(time.Minute, "_schemas has a leader", func() (err error) {
		id, _, err = r.Leader("_schemas-0")
		return err
	})
	return r.Node(id), r.Node(id%3 + 1)
}

// read returns the p99 of reads at a fixed rate. A slow answer does not delay the next request.
func (r *registry) read(from harness.Node) float64 {
	times, errs := make([]time.Duration, reads), make([]error, reads)
	var wg sync.WaitGroup
	first := time.Now()
	for i := range reads {
		time.Sleep(time.Until(first.Add(time.Duration(i) * time.Second / rate)))
		began := time.Now()
		wg.Go(func() {
			errs[i] = r.send(from, http.MethodGet, fmt.Sprint("/schemas/ids/", 1+rand.IntN(r.versions)), "")
			times[i] = time.Since(began)
		})
	}
	wg.Wait()
	for _, err := range errs {
		testkit.NoErr(r.TB, err)
	}
	return p99(times)
}

// register returns the p99 of three new versions in each subject. The first one is the subject's first request.
func (r *registry) register(at harness.Node) float64 {
	var times []time.Duration
	for version := perSubject + 1; version <= perSubject+3; version++ {
		for subject := range r.versions / perSubject {
			path := fmt.Sprintf("/subjects/topic%d-value/versions", subject)
			body := fmt.Sprintf(`{"schema":%s}`, text(subject, version))
			began := time.Now()
			testkit.NoErr(r.TB, r.send(at, http.MethodPost, path, body))
			times = append(times, time.Since(began))
		}
	}
	return p99(times)
}

// A failure has the seconds until the new leader answers, and the MiB that it needs more than as a follower.
type failure struct{ load, total, heap, rss float64 }

func (r *registry) failOver() (f failure) {
	old, other := r.roles()
	heap, rss := map[int]float64{}, map[int]float64{}
	for _, node := range r.Nodes() {
		heap[node.ID], rss[node.ID] = r.memory(node)
	}
	began := time.Now()
	testkit.NoErr(r.TB, syscall.Kill(old.PID, syscall.SIGKILL))
	r.Eventually(time.Minute, "the new leader answers", func() error {
		return r.send(other, http.MethodGet, fmt.Sprint("/schemas/ids/", r.versions), "")
	})
	f.total = time.Since(began).Seconds()
	leader, _ := r.roles()
	f.load = r.metric(leader, "chronik_registry_load_seconds")
	f.heap, f.rss = r.memory(leader)
	f.heap -= heap[leader.ID]
	f.rss -= rss[leader.ID]
	return f
}

func (r *registry) memory(node harness.Node) (heap, rss float64) {
	_, err := r.GetText(node.ID, "/debug/pprof/heap?gc=1") // collects the garbage
	testkit.NoErr(r.TB, err)
	const mib = 1 << 20
	return r.metric(node, "go_memstats_heap_alloc_bytes") / mib, r.metric(node, "process_resident_memory_bytes") / mib
}

func (r *registry) metric(node harness.Node, name string) float64 {
	value, err := harness.Metric(node.Admin, name)
	testkit.NoErr(r.TB, err)
	return value
}
