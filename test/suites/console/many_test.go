//go:build long

package console

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/server/console"
	"chronik/test/lib/harness"
)

// TestFull_ThousandsOfPartitions measures the first page of a cluster with 3,000 partitions, and the processor time
// of a node while a console is open.
func TestFull_ThousandsOfPartitions(t *testing.T) {
	testkit.Full(t)
	b := start(t)
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("many", 3000)
	if _, err := c.CLI("health", "--wait", "5m"); err != nil {
		t.Fatal(err)
	}
	address := "http://" + c.Node(1).Admin + "/"
	p := b.open(address)
	p.waitFor("The cluster is healthy", "Throughput")
	p.visit("about:blank")
	before := busy(t, c, time.Minute)
	var longest time.Duration
	for range 5 {
		p.visit("about:blank")
		began := time.Now()
		p.visit(address)
		p.waitFor("The cluster is healthy", "Throughput")
		longest = max(longest, time.Since(began))
	}
	open := busy(t, c, time.Minute)
	p.visit("about:blank")
	closed := (before + busy(t, c, time.Minute)) / 2 // an idle node needs less from minute to minute
	t.Logf("the first page is complete after at most %v; with an open console the node needs %v of processor time in "+
		"a minute, without %v",
		longest.Round(time.Millisecond), open, closed)
	harness.AtMost(t, "the first page", longest, time.Second)
	harness.AtMost(t, "processor time of an open console in a minute", open-closed, time.Minute/100)
	noProblems(t, b)
}

// busy returns the processor time that node 1 needs while d passes.
func busy(t *testing.T, c *harness.Cluster, d time.Duration) time.Duration {
	t.Helper()
	before := cpuTime(t, c)
	time.Sleep(d)
	return cpuTime(t, c) - before
}

func cpuTime(t *testing.T, c *harness.Cluster) time.Duration {
	t.Helper()
	text, err := c.GetText(1, "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var seconds float64
		if n, _ := fmt.Sscanf(line, "process_cpu_seconds_total %g", &seconds); n == 1 {
			return time.Duration(seconds * float64(time.Second)).Round(10 * time.Millisecond)
		}
	}
	t.Fatal("no process_cpu_seconds_total")
	return 0
}

// serveMany serves the console with n topics, n groups and n subjects. The lists are filtered in the browser, so a key
// takes the same time as with a cluster that has them.
func serveMany(t *testing.T, n int) string {
	t.Helper()
	var topics []adminapi.Topic
	var groups []map[string]any
	var subjects []string
	lags := map[string][]int{}
	for i := range n {
		name := fmt.Sprintf("shop-%d-orders-%d", i%50, i)
		topics = append(topics, adminapi.Topic{Topic: name, ID: name, Totals: &adminapi.Totals{Records: int64(i)}})
		groups = append(groups, map[string]any{"group": name, "kind": "consumer", "state": "Stable", "lag": i})
		subjects = append(subjects, name+"-value")
		lags[name] = slices.Repeat([]int{i, 2 * i, 0}, 10)
	}
	return serveAnswers(t, map[string]any{
		"topics": map[string]any{"topics": topics},
		"groups": map[string]any{"groups": groups}, "groups/history": map[string]any{"groups": lags},
		"registry/subjects": subjects, "registry/schemas": []int{},
	})
}

// serveAnswers serves the console of a healthy cluster, with fixed answers for some routes below /v1/.
func serveAnswers(t *testing.T, answers map[string]any) string {
	t.Helper()
	all := map[string]any{
		"login": adminapi.Login{}, "permissions": adminapi.Permissions{}, "overview": map[string]any{"healthy": true},
	}
	maps.Copy(all, answers)

	mux := http.NewServeMux()
	mux.Handle(console.Path, console.Handler())
	for path, value := range all {
		mux.HandleFunc("GET /v1/"+path, func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(value) // the browser may have left the page
		})
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL + console.Path
}

// TestFull_Keys measures how long the lists and the palette need for a key, with 5,000 topics, groups and subjects.
// 'make bench WHAT=console' runs it.
func TestFull_Keys(t *testing.T) {
	testkit.Full(t)
	b := start(t)
	p := b.open(serveMany(t, 5000) + "#/topics")
	for _, list := range []struct{ path, title, sortBy string }{
		{"topics", "5,000 topics", "Offsets"},
		{"groups", "5,000 groups", "Last 5 minutes"},
		{"schemas", "5,000 subjects", "Subject"},
	} {
		p.goTo(list.path)
		p.waitFor(list.title)
		p.click(list.sortBy)
		p.run("document.querySelector('input[type=search]').focus()")
		p.timeKeys(list.path, "1 of 5,000")
	}
	p.shortcut("k")
	p.waitFor("40 of 15,0")
	p.timeKeys("palette", "12 results")
	noProblems(t, b)
}

// timeKeys types a name that makes the page show a text, and removes the name again. The time of a key ends when the
// browser has drawn the next picture.
func (p *page) timeKeys(what, text string) {
	p.tb.Helper()
	p.settle()
	var times []time.Duration
	press := func(key string) {
		p.run(`void (window.answered = new Promise(done => addEventListener('keydown', e =>
			addEventListener('input', () => requestAnimationFrame(() => scheduler.postTask(() =>
				done(performance.now() - e.timeStamp), {priority: 'user-blocking'})), {once: true}), {once: true})))`)
		p.key(key)
		var ms float64
		if err := p.eval("answered", &ms); err != nil {
			p.tb.Fatal(err)
		}
		times = append(times, time.Duration(ms)*time.Millisecond)
	}
	const name = "shop-49-orders-4999"
	for _, char := range name {
		press(string(char))
	}
	if !strings.Contains(p.text(), text) {
		p.tb.Errorf("%s: the page does not show %q after the last key", what, text)
	}
	for range name {
		press("Backspace")
	}
	slices.Sort(times)
	longest := times[len(times)-1]
	p.tb.Logf("%s: a key takes %v in the median, and at most %v", what, times[len(times)/2], longest)
	harness.AtMost(p.tb, what+": a key", longest, 100*time.Millisecond)
}
