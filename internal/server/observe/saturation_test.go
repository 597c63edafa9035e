package observe

import (
	"io/fs"
	"maps"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/fairshare"
)

// watched is a saturationWatch with the reports and the measurements that a test makes up.
type watched struct {
	saturationWatch
	report  fairshare.Report
	symptom string
}

func withWatch(t *testing.T, test func(*testing.T, *watched)) {
	synctest.Test(t, func(t *testing.T) {
		w := &watched{saturationWatch: saturationWatch{node: 2, at: time.Now()}}
		w.measure = func() *resourceUse { return &resourceUse{at: time.Now(), symptom: w.symptom, pendingBytes: 1} }
		test(t, w)
	})
}

// play lets a second pass for each digit, in which a lane has waited for so many tenths. It returns a letter for each
// second: the first one of the resource, or a dot if the node is not saturated.
func (w *watched) play(lane *fairshare.LaneReport, tenths string) (states string) {
	for _, digit := range tenths {
		time.Sleep(time.Second)
		lane.Waited += time.Duration(digit-'0') * time.Second / 10
		w.add(w.report)
		if s := w.state(); s != nil {
			states += s.Resource[:1]
		} else {
			states += "."
		}
	}
	return states
}

func TestSaturationIsSteady(t *testing.T) {
	calm := "111"
	for name, tc := range map[string]struct{ tenths, want string }{
		"a light load":     {"444444444444", "............"},
		"a short burst":    {"999900000000", "............"},
		"rare bursts":      {"900900900900900", "..............."},
		"a full load":      {"999999", "....uu"},
		"waves":            {"909090909090", "........uuuu"},
		"a pause":          {"99999" + calm + "9", "...." + strings.Repeat("u", 5)},
		"a smaller load":   {"99999" + calm + "333", "...." + strings.Repeat("u", 7)},
		"an end and a new": {"99999" + calm + "199999", "...." + strings.Repeat("u", 4) + ".....u"},
	} {
		withWatch(t, func(t *testing.T, w *watched) {
			if got := w.play(&w.report.Writes, tc.tenths); got != tc.want {
				t.Errorf("%s: %s, want %s", name, got, tc.want)
			}
		})
	}
}

func TestOnlyClientsSaturate(t *testing.T) {
	withWatch(t, func(t *testing.T, w *watched) {
		got := w.play(&w.report.Backlog, "999999") // a throttle, while no resource is busy
		w.symptom = api.DiskSlow
		got += w.play(&w.report.Background, "99999999") + w.play(&w.report.Backlog, "999999")
		if got != "...................d" {
			t.Error(got)
		}
	})
}

func TestResourceIsSteady(t *testing.T) {
	withWatch(t, func(t *testing.T, w *watched) {
		for _, step := range []struct{ symptom, want string }{
			{"", "....u"},
			{api.DiskSlow, "uudddddddd"},
			{api.ProcessSlow, "dddddccccc"},
			{"", "cccccccccu"},
		} {
			w.symptom = step.symptom
			if got := w.play(&w.report.Writes, strings.Repeat("9", len(step.want))); got != step.want {
				t.Errorf("with %q: %s, want %s", step.symptom, got, step.want)
			}
		}
	})
}

func TestSaturationNamesTheUsers(t *testing.T) {
	withWatch(t, func(t *testing.T, w *watched) {
		r := &w.report
		w.symptom = api.NetworkSlow
		r.Writes.Users = []fairshare.User{{User: "anna", ClientID: "shop", Share: 0.4}, {ClientID: "etl-*", Share: 0.3}}
		r.Backlog.Users = []fairshare.User{{ClientID: "etl-*", Share: 0.2}}
		r.Background.Users = []fairshare.User{{Work: "snapshots", Share: 1}}
		w.play(&r.Writes, "999999")
		want := &api.Saturation{
			Node: 2, Resource: api.ResourceReplication, Seconds: 6, Applications: []api.ApplicationShare{
				{User: api.AnonymousUser, ClientID: "etl-*", Share: 0.5}, {User: "anna", ClientID: "shop", Share: 0.4},
			},
		}
		if got := w.state(); !reflect.DeepEqual(got, want) {
			t.Errorf("%+v", got)
		}

		r.Background.Waited++
		r.Writes.Limited = true
		w.play(&r.Writes, "900")
		want.Seconds = 7
		want.Limited = true
		want.Background = []string{"snapshots"}
		if got := w.state(); !reflect.DeepEqual(got, want) {
			t.Errorf("after background work has waited: %+v", got)
		}
	})
}

func TestSaturationForgetsFormerUsers(t *testing.T) {
	for _, tenths := range []string{"999", "333"} {
		withWatch(t, func(t *testing.T, w *watched) {
			r := &w.report
			w.symptom = api.DiskSlow
			r.Writes = fairshare.LaneReport{Limited: true, Users: []fairshare.User{{ClientID: "backfill", Share: 1}}}
			w.play(&r.Writes, "9999999999")

			r.Writes = fairshare.LaneReport{Waited: r.Writes.Waited}
			r.Backlog.Users = []fairshare.User{{ClientID: "reader", Share: 1}}
			w.play(&r.Backlog, tenths)
			want := []api.ApplicationShare{{User: api.AnonymousUser, ClientID: "reader", Share: 1}}
			if got := w.state(); got.Limited || !reflect.DeepEqual(got.Applications, want) {
				t.Errorf("after %s: %+v", tenths, got)
			}
		})
	}
}

func TestBusyResource(t *testing.T) {
	const ms = time.Millisecond
	cpu := func(name string, used float64) map[string]utilization {
		return map[string]utilization{name: {used: 50 + used, available: 1100}}
	}
	before := &resourceUse{cpu: map[string]utilization{"host": {used: 50, available: 1000}}}

	for name, tc := range map[string]struct {
		use           resourceUse
		writesAreSlow bool
		want          string
	}{
		"no evidence":     {resourceUse{cpu: cpu("host", 80), slowWrites: 600 * ms}, false, api.ResourceUnknown},
		"a new CPU limit": {resourceUse{cpu: cpu("other", 5000)}, false, api.ResourceUnknown},
		"an idle cgroup":  {resourceUse{cpu: before.cpu}, false, api.ResourceUnknown},
		"a busy host":     {resourceUse{cpu: cpu("host", 90), slowWrites: time.Second}, true, api.ResourceCPU},
		"a late process":  {resourceUse{late: 200 * ms}, false, api.ResourceCPU},
		"slow writes":     {resourceUse{slowWrites: 800 * ms}, false, api.ResourceDisk},
		"a stalled disk":  {resourceUse{symptom: api.DiskStalled, pendingBytes: 1}, true, api.ResourceDisk},
		"held followers":  {resourceUse{heldFollowers: 1}, false, api.ResourceReplication},
		"a slow network":  {resourceUse{symptom: api.NetworkSlow}, false, api.ResourceReplication},
		"another stage":   {resourceUse{loggedBytes: 1000, pendingBytes: 500}, true, api.ResourceUnknown},
		"a queue for disk": {
			resourceUse{loggedBytes: 1000, pendingBytes: 500, slowWrites: 900 * ms}, true, api.ResourceDisk,
		},
		"a disk that keeps up": {
			resourceUse{loggedBytes: 1000, pendingBytes: 50, slowWrites: 900 * ms}, true, api.ResourceReplication,
		},
	} {
		tc.use.at = before.at.Add(time.Second)
		if got := tc.use.busyResource(before, tc.writesAreSlow); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

func TestKernelCPU(t *testing.T) {
	files := map[string]string{
		"/proc/stat":                       "cpu  1 2 4 100 200 8 16 32 999 999\ncpu0 1 1 1 1 1 1 1 1 1 1\n",
		"/proc/self/cgroup":                "0::/pod/node\n",
		"/sys/fs/cgroup/cpu.stat":          "usage_usec 5\n",
		"/sys/fs/cgroup/pod/cpu.stat":      "nr_periods many\nnr_throttled 1\n",
		"/sys/fs/cgroup/pod/node/cpu.stat": "usage_usec 5\nnr_periods 70\nnr_throttled 60\n",
	}
	read := func(name string) ([]byte, error) {
		if text, ok := files[name]; ok {
			return []byte(text), nil
		}
		return nil, fs.ErrNotExist
	}

	want := map[string]utilization{"host": {63, 363}, "/sys/fs/cgroup/pod/node": {60, 70}}
	if got := kernelCPU(read); !maps.Equal(got, want) {
		t.Errorf("%v", got)
	}
	clear(files)
	if got := kernelCPU(read); len(got) > 0 {
		t.Errorf("without the files: %v", got)
	}
}
