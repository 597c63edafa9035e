package complaints

import (
	"fmt"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

func second(n int) time.Time { return time.Unix(int64(1000+n), 0) }

// failing is a probe that fails from the second began on, and complains in the seconds from first to last.
type failing struct {
	from               string
	began, first, last int
}

func TestEvidence(t *testing.T) {
	const safe, nothing = "", "no complaint"
	one, other := failing{"a", 0, 2, 99}, failing{"b", 0, 2, 99}
	for _, c := range []struct {
		name   string
		probes []failing
		// Clients have sent records for steady seconds, until the second until. A single request arrives at stray.
		steady, until, stray int
		now                  int
		want                 string
	}{
		{"clients fall silent", []failing{one}, 60, 0, 0, 5, safe},
		{"too early", []failing{one}, 60, -3, 0, 3, nothing},
		{"complaints that waited for this process", []failing{{"a", 0, 9, 9}}, 60, 0, 0, 9, nothing},
		{"clients go on", []failing{one, other}, 60, 99, 0, 30, caveatRequests},
		{"clients ended long before", []failing{one}, 60, -20, 0, 30, caveatUnconfirmed},
		{"clients end long after", []failing{one}, 60, 20, 0, 30, caveatUnconfirmed},
		{"a client that seldom sends", []failing{one}, 0, 0, 0, 30, caveatUnconfirmed},
		{"two probes", []failing{one, other}, 0, -20, 0, 5, safe},
		{"two probes at one address", []failing{one, one}, 0, -20, 0, 30, caveatUnconfirmed},
		{"a probe moves", []failing{{"a", 0, 2, 10}, {"b", 10, 12, 99}}, 0, -20, 0, 16, caveatUnconfirmed},
		{"one of two probes ends", []failing{one, {"b", 0, 2, 10}}, 0, -20, 0, 60, safe},
		{"and then a request arrives", []failing{one, {"b", 0, 2, 10}}, 0, -20, 30, 60, caveatUnconfirmed},
		{"a request has just arrived", []failing{one}, 60, 0, 30, 31, caveatRequests},
		{"but the clients stay away", []failing{one}, 60, 0, 30, 35, safe},
		{"the probe restarts", []failing{{"a", 0, 2, 10}, {"b", 30, 32, 99}}, 60, 0, 0, 40, safe},
		{"the complaint expires", []failing{{"a", 0, 2, 10}}, 0, -20, 0, 20, nothing},
		{"the probe falls silent", []failing{{"a", 0, 2, 10}}, 60, 0, 0, 99, safe},
		{"complaints outlive their cause", []failing{{"a", 0, 2, 10}}, 60, 0, 11, 99, nothing},
		{"until a request arrives", []failing{{"a", 0, 2, 10}}, 60, 0, 30, 99, nothing},
	} {
		e := newEvidence("")
		var got api.UnreachedAddress
		for now := range c.now + 1 {
			for i, p := range c.probes {
				if now >= p.first && now <= p.last {
					sent := api.Complaint{Probe: fmt.Sprint(i), From: p.from, FailingMs: int64(now-p.began) * 1000}
					testkit.NoErr(t, e.add(sent, second(now)))
				}
			}
			last := second(min(now, c.until))
			heard := wire.Heard{Any: last, Records: last, Steady: time.Duration(c.steady) * time.Second}
			if c.stray > 0 && now >= c.stray {
				heard.Any = second(c.stray)
			}
			got = e.weigh(heard, second(now))
		}
		if len(got.Probes) == 0 {
			got.Caveat = nothing
		}
		if got.Caveat != c.want {
			t.Errorf("%s: %q, want %q", c.name, got.Caveat, c.want)
		}
	}
}

func TestComplaintsAreBounded(t *testing.T) {
	e := newEvidence("")
	for i := range maxProbes {
		testkit.NoErr(t, e.add(api.Complaint{Probe: fmt.Sprint(i)}, second(0)))
	}
	if e.add(api.Complaint{Probe: "new"}, second(1)) == nil {
		t.Error("a full list takes another probe")
	}
	testkit.NoErr(t, e.add(api.Complaint{Probe: "0"}, second(1)))
	testkit.NoErr(t, e.add(api.Complaint{Probe: "new"}, second(0).Add(expiry)))
}

func TestListenerAt(t *testing.T) {
	b := &metadata.Broker{
		KafkaHost: "127.0.0.1", KafkaPort: 1, Listeners: []metadata.Listener{{Name: "outside", Host: "::1", Port: 2}},
	}
	for addr, want := range map[string]string{"127.0.0.1:1": "main", "[::1]:2": "outside", "127.0.0.1:2": ""} {
		if got := listenerAt(b, addr); got != want {
			t.Errorf("%s: %q, want %q", addr, got, want)
		}
	}
}
