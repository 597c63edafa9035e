package cluster

import (
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// TestAwaitHandOver: the command waits for as long as leaderships move, and fails if some stay.
func TestAwaitHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for stay := range 2 {
			led := api.Leaderships{Node: 2, InMaintenance: true, Leaders: 20}
			got, err := awaitHandOver(t.Context(), io.Discard, led, time.Second, func() (api.Leaderships, error) {
				if led.Leaders = max(stay, led.Leaders-1); led.Leaders == 10 {
					return api.Leaderships{}, errors.New("no leader of the metadata")
				}
				return led, nil
			})
			_, left := maintenanceOutcome(adminapi.SetMaintenance{Node: 2}, got)
			if err != nil || got.Leaders != stay || (left != nil) != (stay > 0) {
				t.Errorf("%d stay: %+v, %v, %v", stay, got, err, left)
			}
		}
	})
}

// TestAwaitSafe: the cluster gives no answer for 10 s, then says no for 10 s, and then yes.
func TestAwaitSafe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			wait, took   time.Duration // in seconds
			fragile, yes bool
		}{{0, 0, false, false}, {15, 15, false, false}, {60, 20, false, true}, {60, 10, true, false}} {
			began := time.Now()
			m := mayStop{wait: c.wait * time.Second}
			got, err := m.awaitSafe(t.Context(), io.Discard, func() (api.StopCheck, error) {
				switch int(time.Since(began).Seconds()) / 10 {
				case 0:
					return api.StopCheck{}, errors.New("no majority")
				case 1:
					return api.StopCheck{Risks: []api.StopRisk{{Fragile: c.fragile}}}, nil
				}
				return api.StopCheck{Safe: true}, nil
			})
			yes := err == nil && printStopCheck(io.Discard, got, true) == nil
			if took := time.Since(began); yes != c.yes || took != c.took*time.Second {
				t.Errorf("%+v: %+v, %v after %v", c, got, err, took)
			}
		}
	})
}

func TestAwaitSafeEndsAtAnOldRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		m := mayStop{wait: time.Minute}
		_, err := m.awaitSafe(t.Context(), io.Discard, func() (api.StopCheck, error) {
			return api.StopCheck{}, &adminapi.Error{Code: adminapi.UnknownRoute}
		})
		if err == nil || time.Since(began) > 0 {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestStopOfAZone(t *testing.T) {
	cl := &api.Cluster{Nodes: []api.Node{{ID: 1, Rack: "a"}, {ID: 2, Rack: "b"}, {ID: 3, Rack: "a"}, {ID: 4}}}
	if nodes, err := withZones([]string{"4"}, []string{"a"}, cl); err != nil || strings.Join(nodes, " ") != "4 1 3" {
		t.Errorf("%v, %v", nodes, err)
	}
	if nodes, err := nodesToStop(nil, false, true); err != nil || len(nodes) > 0 {
		t.Errorf("a zone alone: %q, %v", nodes, err)
	}
	for _, zone := range []string{"A", ""} {
		_, err := withZones(nil, []string{zone}, cl)
		testkit.GoldenErr(t, "zone "+strconv.Quote(zone), err)
	}
}
