package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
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
