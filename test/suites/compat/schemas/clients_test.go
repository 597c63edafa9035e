//go:build long

// Package schemas tests the schema registry from outside.
//
// TestClients runs the unchanged serializers of five libraries while the leader of _schemas is killed. Each library has
// a small program that only follows commands, so one judge checks all. CHRONIK_TEST_CLIENTS names the libraries:
// 'make compat' installs and runs three of them, and 'make compat WHAT=schemas' all.
//
// TestEncoded lets two of them read what Chronik has encoded.
//
// TestRequests sends the requests of testdata/requests to Chronik, and 'make compat WHAT=registry' to any registry.
package schemas

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// waitTimeout is a little less than the time for which a node waits for a leader before it refuses a request.
const waitTimeout = 3500 * time.Millisecond

// A client is a library with the values that it has written.
type client struct {
	t        *testing.T
	library  string
	run      program
	formats  []string
	versions int
	written  []command // with Value and Bytes
}

func TestClients(t *testing.T) {
	libraries := strings.Fields(os.Getenv("CHRONIK_TEST_CLIENTS"))
	if len(libraries) == 0 {
		t.Skip("needs other programs: make compat WHAT=schemas")
	}
	var clients []*client
	for _, library := range libraries {
		c := &client{t: t, library: library, run: startProgram(t, library), formats: slices.Sorted(maps.Keys(layouts))}
		if library == java {
			c.formats = []string{avroFormat} // Flink's jar lacks the other formats
		}
		clients = append(clients, c)
	}
	cluster := harness.Start(t, harness.Options{})
	cluster.CreateTopic("values", 1)
	for _, c := range clients {
		for _, format := range c.formats {
			cluster.CreateTopic(order(c.library, format, 1, "").Topic, 1, "confluent.value.schema.validation=true",
				"schema.validation.content=true")
		}
	}
	urls := registryURLs(cluster)

	// The first registrations create _schemas. All libraries register the same imports at the same time.
	together(t, clients, func(i int, c *client) { c.writeVersion(urls[i%len(urls)]) })

	leader := schemasLeader(cluster)
	survivors := slices.Delete(slices.Clone(urls), leader-1, leader)
	writeDuringKill(t, clients, survivors, func() { cluster.Kill(leader) })

	// Now the first URL of each list refuses connections.
	deadFirst := func(i int) []string { return []string{urls[leader-1], survivors[i%2]} }
	together(t, clients, func(i int, c *client) {
		c.writeVersion(deadFirst(i)...)
		c.writeIncompatible(deadFirst(i)...)
	})
	together(t, clients, func(i int, c *client) {
		for _, writer := range clients {
			c.readAll(writer, deadFirst(i+1)...)
		}
	})
	checkSubjects(t, survivors[0], clients)
	checkConsume(t, cluster, strings.Join(deadFirst(0), ","), clients)
	checkValidation(t, cluster, clients)
}

func registryURLs(cluster *harness.Cluster) (urls []string) {
	for _, node := range cluster.Nodes() {
		urls = append(urls, "http://"+node.Registry)
	}
	return urls
}

func schemasLeader(cluster *harness.Cluster) (id int) {
	cluster.Eventually(30*time.Second, "_schemas has a leader", func() (err error) {
		id, _, err = cluster.Leader("_schemas-0")
		return err
	})
	return id
}

// together runs a step of all clients at the same time, and ends the test if one fails.
func together(t *testing.T, clients []*client, step func(int, *client)) {
	t.Helper()
	var wg sync.WaitGroup
	for i, c := range clients {
		wg.Go(func() { step(i, c) })
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// writeDuringKill lets all clients register versions until the leader is dead. They use the other nodes, because some
// libraries give up at a broken connection. These nodes must hide the change of the leader.
func writeDuringKill(t *testing.T, clients []*client, survivors []string, kill func()) {
	t.Helper()
	var wg sync.WaitGroup
	var dead atomic.Bool
	defer wg.Wait()
	defer dead.Store(true)
	for i, c := range clients {
		wg.Go(func() {
			for !dead.Load() && !t.Failed() {
				c.writeVersion(survivors[i%2])
			}
		})
	}
	kill()
}

// do runs a command. On a busy machine, an election or a write can take longer than the registry waits. Only then is
// the command repeated: a failure that comes sooner is a fault.
func (c *client) do(cmd command, urls []string) (a answer) {
	cmd.URLs = urls
	for range 5 {
		began := time.Now()
		a = c.run(cmd)
		if a.Error == "" || a.Status/100 == 4 || time.Since(began) < waitTimeout {
			break
		}
		c.t.Logf("%s repeats a command on %s after %v: %s", c.library, cmd.Topic, time.Since(began), a.Error)
	}
	return a
}

// writeVersion registers the next version in each format, and writes a value with it.
func (c *client) writeVersion(urls ...string) {
	c.versions++
	for _, format := range c.formats {
		cmd := order(c.library, format, c.versions, fmt.Sprint("order ", c.versions))
		a := c.do(cmd, urls)
		if a.Error != "" {
			c.t.Errorf("%s cannot write version %d of %s: %s", c.library, c.versions, cmd.Topic, a.Error)
		}
		cmd.Bytes = a.Bytes
		c.written = append(c.written, cmd)
	}
}

func (c *client) writeIncompatible(urls ...string) {
	for _, format := range c.formats {
		a := c.do(order(c.library, format, c.versions, 1.5), urls)
		if a.Status != http.StatusConflict {
			c.t.Errorf("%s gets %+v for an incompatible schema of %s, want the status 409", c.library, a, format)
		}
	}
}

// isStandard reports whether other libraries can read a value. KafkaJS leaves out the position of a Protobuf message.
func (c *client) isStandard(written command) bool {
	return c.library != kafkaJS || written.Format != protoFormat
}

func (c *client) readAll(writer *client, urls ...string) {
	for _, w := range writer.written {
		if !slices.Contains(c.formats, w.Format) || (!writer.isStandard(w) && c != writer) {
			continue
		}
		a := c.do(command{Topic: w.Topic, Format: w.Format, Descriptors: w.Descriptors, Bytes: w.Bytes}, urls)
		// As JSON, because a reader may keep the digits of a number in a json.Number.
		got, want := string(testkit.Must(json.Marshal(a.Value))), string(testkit.Must(json.Marshal(w.Value)))
		if a.Error != "" || got != want {
			c.t.Errorf("%s reads %s from %s, want %s: %s", c.library, got, w.Topic, want, a.Error)
		}
	}
}

// checkSubjects checks that the registry has exactly the versions that were written, with the ids of the values. Each
// import has one version, although the libraries send it in different forms.
func checkSubjects(t *testing.T, url string, clients []*client) {
	t.Helper()
	want := map[string][]int{}
	imports := map[string]bool{}
	for _, c := range clients {
		t.Logf("%s has written %d versions of %v", c.library, c.versions, c.formats)
		for _, w := range c.written {
			want[w.Topic+"-value"] = append(want[w.Topic+"-value"], int(binary.BigEndian.Uint32(w.Bytes[1:])))
			imports[w.ImportName] = true
		}
	}
	registry := testkit.Must(sr.NewClient(sr.URLs(url), sr.HTTPClient(newHTTPClient(t))))
	all, err := registry.AllSchemas(t.Context())
	testkit.NoErr(t, err)
	got, owners := map[string][]int{}, map[int]string{}
	for _, s := range all {
		if other, ok := owners[s.ID]; ok {
			t.Errorf("%s and %s both have the id %d", other, s.Subject, s.ID)
		}
		owners[s.ID] = s.Subject
		if !imports[s.Subject] || s.Version != 1 {
			got[s.Subject] = append(got[s.Subject], s.ID)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the subjects have the ids\n%v, want\n%v", got, want)
	}
}

// checkConsume checks that 'chronik consume' prints the values of all libraries.
func checkConsume(t *testing.T, cluster *harness.Cluster, urls string, clients []*client) {
	t.Helper()
	var records []*kgo.Record
	var want, got []map[string]any
	for _, c := range clients {
		for _, w := range c.written {
			if c.isStandard(w) {
				records, want = append(records, &kgo.Record{Topic: "values", Value: w.Bytes}), append(want, w.Value)
			}
		}
	}
	testkit.NoErr(t, cluster.Client().ProduceSync(t.Context(), records...).FirstErr())
	out, err := cluster.CLI("consume", "values", "--from-beginning", "--max", fmt.Sprint(len(want)), "--registry", urls)
	testkit.NoErr(t, err)
	err = json.Unmarshal([]byte("["+strings.ReplaceAll(strings.TrimSpace(out), "\n", ",")+"]"), &got)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("consume prints\n%s, want\n%v", out, want)
	}
}

// checkValidation checks that topics with validation take the values of all libraries, but not without their last byte.
func checkValidation(t *testing.T, cluster *harness.Cluster, clients []*client) {
	t.Helper()
	producer := cluster.Client()
	send := func(topic string, value []byte) error {
		return producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: value}).FirstErr()
	}
	for _, c := range clients {
		for _, w := range c.written {
			if !c.isStandard(w) {
				continue
			}
			whole, cut := send(w.Topic, w.Bytes), send(w.Topic, w.Bytes[:len(w.Bytes)-1])
			if whole != nil || !errors.Is(cut, kerr.InvalidRecord) {
				t.Errorf("%s: %q gets %v, and without its last byte %v", w.Topic, w.Bytes, whole, cut)
			}
		}
	}
}

func newHTTPClient(t *testing.T) *http.Client {
	client := &http.Client{Transport: &http.Transport{}, Timeout: time.Minute}
	t.Cleanup(client.CloseIdleConnections)
	return client
}
