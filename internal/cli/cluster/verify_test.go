package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// compactedOffset is the one at which the nodes confirm no difference.
const compactedOffset = "2"

// fakeReplica answers requests for digests. Each letter is a record.
type fakeReplica struct {
	records string
	start   int64
	failure string
	isLost  bool
	witness bool
}

func (f fakeReplica) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(adminapi.NodeHeader, r.Header.Get(adminapi.NodeHeader))
	if strings.HasSuffix(r.URL.Path, "/compare") {
		_ = json.NewEncoder(w).Encode(map[string]bool{"differs": r.FormValue("offset") != compactedOffset})
		return
	}
	d := api.Digest{From: f.start, To: int64(len(f.records))}
	if to, err := strconv.ParseInt(r.FormValue("to"), 10, 64); err == nil && to >= 0 {
		d.To = min(d.To, to)
	}
	if from, err := strconv.ParseInt(r.FormValue("from"), 10, 64); err == nil {
		d.From = min(max(d.From, from), d.To)
	}
	d.SHA256 = f.records[d.From:d.To]
	if f.failure != "" && d.From < d.To {
		if strings.HasPrefix(f.failure, "replica state is corrupt") {
			w.Header().Set(adminapi.CodeHeader, string(adminapi.CorruptReplica))
		}
		http.Error(w, f.failure, http.StatusInternalServerError)
		return
	}
	_ = json.NewEncoder(w).Encode(d) // the client reports it
}

// rangedReplica has 999 records of 1 MiB, in batches of three. Each request moves its log start, up to a limit.
type rangedReplica struct {
	node                int32
	start               *atomic.Int64
	lastStart, flawedAt int64
	read                atomic.Int64
}

func (f *rangedReplica) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(adminapi.NodeHeader, r.Header.Get(adminapi.NodeHeader))
	if strings.HasSuffix(r.URL.Path, "/compare") {
		_ = json.NewEncoder(w).Encode(map[string]bool{"differs": true})
		return
	}
	from, _ := strconv.ParseInt(r.FormValue("from"), 10, 64)
	to, _ := strconv.ParseInt(r.FormValue("to"), 10, 64)
	d := api.Digest{To: ui.Either(to < 0, 999, to)}
	d.From = min(max(from, min(f.start.Add(1), f.lastStart)), d.To)
	d.Next = d.To
	for base := d.From / 3 * 3; base < d.To && d.From < d.To; base += 3 {
		d.Records, d.Next = d.Records+3, base+3
		d.SHA256 += fmt.Sprint(base, base == f.flawedAt)
	}
	f.read.Add(d.Records)
	_ = json.NewEncoder(w).Encode(d)
}

func TestVerifyReadsEachRangeOnce(t *testing.T) {
	for name, c := range map[string]struct {
		lastStart, remoteEnd, flawedAt, mostRead int64
		verdict                                  string
	}{
		"plain":          {0, 0, -1, 3 * 999, "<nil>"},
		"with deletions": {60, 0, -1, 3 * 1100, "<nil>"},
		"with tiers":     {0, 900, -1, 900 + 3*99, "<nil>"},
		"a difference":   {0, 0, 600, 3 * 1200, "replicas differ: t-0: nodes 1 and 3 differ from offset 600"},
	} {
		v := verification{cl: &api.Cluster{}, listed: map[replicaOf]*api.Replica{}}
		var p api.Partition
		var start atomic.Int64
		replicas := []*rangedReplica{{node: 1, flawedAt: -1}, {node: 2, flawedAt: -1}, {node: 3, flawedAt: c.flawedAt}}
		for _, r := range replicas {
			r.start, r.lastStart = &start, c.lastStart
			server := httptest.NewServer(r)
			t.Cleanup(server.Close)
			v.cl.Nodes = append(v.cl.Nodes, api.Node{ID: r.node, Admin: server.Listener.Addr().String()})
			p.Replicas = append(p.Replicas, api.PartitionReplica{Node: r.node})
			v.listed[replicaOf{"t", 0, r.node}] = &api.Replica{
				HighWatermark: 999, SizeBytes: (999 - c.remoteEnd) << 20,
				Tier: &api.ReplicaTier{RemoteBytes: c.remoteEnd << 20, RemoteEnd: c.remoteEnd},
			}
		}
		testkit.NoErr(t, v.topic(t.Context(), &api.Topic{Topic: "t", Partitions: []api.Partition{p}}))

		read := replicas[0].read.Load() + replicas[1].read.Load() + replicas[2].read.Load()
		if got := fmt.Sprint(v.verdict()); got != c.verdict || read > c.mostRead || v.done.Load() != 999<<20 {
			t.Errorf("%s: %s after %d records", name, got, read)
		}
		for _, row := range v.rows {
			isWhole := row.To == 999 && row.From <= c.lastStart && (c.lastStart > 0 || row.Records == 999)
			if !isWhole || row.Equal != (c.flawedAt < 0 || row.Node != 3) {
				t.Errorf("%s: %+v", name, row)
			}
		}
	}
}

func TestVerifySaysWhatItHasCompared(t *testing.T) {
	whole := fakeReplica{records: "abcd"}
	corrupt := fakeReplica{records: "abcd", failure: "replica state is corrupt: corrupt segment: 0.seg: byte 7"}
	remote := fakeReplica{records: "abcd", failure: "the records cannot be read from the object store: corrupt segment"}
	for name, c := range map[string]struct {
		replicas []fakeReplica
		rows     string
		good     bool
	}{
		"equal":         {[]fakeReplica{whole, whole}, "1:0-4:true 2:0-4:true", true},
		"a later start": {[]fakeReplica{whole, {records: "abcd", start: 2}}, "1:2-4:true 2:2-4:true", true},
		"one is empty":  {[]fakeReplica{whole, whole, {}}, "1:0-4:true 2:0-4:true", false},
		"one lags, and the others differ": {
			[]fakeReplica{whole, {records: "abcX"}, {records: "ab"}}, "1:0-4:false 2:0-4:false", false,
		},
		"the first differs": {
			[]fakeReplica{{records: "aXcd"}, whole, whole}, "1:0-4:false 2:0-4:true 3:0-4:true", false,
		},
		"one has not compacted":        {[]fakeReplica{whole, whole, {records: "abXd"}}, "1:0-4:true 2:0-4:true 3:0-4:-", false},
		"one of two has not compacted": {[]fakeReplica{whole, {records: "abXd"}}, "1:0-4:- 2:0-4:-", false},
		"a witness": {
			[]fakeReplica{whole, whole, {records: "abcd", failure: "missing", witness: true}}, "1:0-4:true 2:0-4:true", true,
		},
		"only a witness":    {[]fakeReplica{{isLost: true}, {records: "abcd", witness: true}}, "", false},
		"only a lost one":   {[]fakeReplica{{isLost: true}}, "", false},
		"corruption":        {[]fakeReplica{whole, corrupt}, "1:0-4:-", false},
		"more corruption":   {[]fakeReplica{whole, corrupt, corrupt}, "1:0-4:-", false},
		"remote corruption": {[]fakeReplica{remote}, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			v := verification{cl: &api.Cluster{}}
			var p api.Partition
			for i, r := range c.replicas {
				server := httptest.NewServer(r)
				defer server.Close()
				v.cl.Nodes = append(v.cl.Nodes, api.Node{ID: int32(i + 1), Admin: server.Listener.Addr().String()})
				p.Replicas = append(p.Replicas, api.PartitionReplica{Node: int32(i + 1), Lost: r.isLost, Witness: r.witness})
			}
			if err := v.topic(t.Context(), &api.Topic{Topic: "t", Partitions: []api.Partition{p}}); err != nil {
				t.Fatal(err)
			}
			var rows []string
			for _, r := range v.rows {
				rows = append(rows, fmt.Sprintf("%d:%d-%d:%v", r.Node, r.From, r.To, r.equalText()))
			}
			if got := strings.Join(rows, " "); got != c.rows {
				t.Errorf("rows %q, want %q", got, c.rows)
			}
			if err := v.verdict(); (err == nil) != c.good {
				t.Errorf("the verdict is %v", err)
			}
			if !c.good {
				testkit.GoldenErr(t, "", v.verdict(), testkit.MaskPorts)
			}
		})
	}
}
