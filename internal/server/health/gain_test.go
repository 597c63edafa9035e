package health

import (
	"slices"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

const sampleEvery = 15 * time.Second

// watchSamples returns a character for each sample, "!" if it has the finding, and the last finding.
func watchSamples(n int, fill func(i int, s *LackSample)) (marks string, last *api.Problem) {
	var w GainWatch
	for i := range n {
		s := LackSample{At: time.Unix(0, 0).Add(time.Duration(i) * sampleEvery), Replicas: map[uint64]Lack{}}
		fill(i, &s)
		if last = w.Add(3, s); last != nil {
			marks += "!"
		} else {
			marks += "."
		}
	}
	return marks, last
}

func TestGainIsJudgedOverAWindow(t *testing.T) {
	const none, unknown = 0, -1
	for name, tc := range map[string]struct {
		// megabytes has the lack of each replica in each sample.
		megabytes [][]int64
		want      string
	}{
		"loses":                 {[][]int64{{10, 20, 30, 40, 50, 60}}, "....!!"},
		"stands still":          {[][]int64{{10, 10, 10, 10, 10}}, "....!"},
		"gains slowly":          {[][]int64{{900, 899, 898, 897, 896, 895}}, "......"},
		"a short return":        {[][]int64{{10, 20, 30, 40, none, none}}, "......"},
		"a burst, then gains":   {[][]int64{{10, 900, 800, 700, 600, 500}}, "......"},
		"a transfer restarts":   {[][]int64{{500, 400, 300, 200, 600, 500, 400}}, "......."},
		"endless rounds":        {[][]int64{{10, 20, 30, 40, 50, 30, 60, 35, 70}}, "....!!!!!"},
		"rounds that gain":      {[][]int64{{90, 70, 50, 80, 60, 40, 70, 50, 30}}, "........."},
		"rounds that do not":    {[][]int64{{90, 70, 50, 80, 70, 55, 90, 70, 52, 40}}, "......!!!."},
		"gains again":           {[][]int64{{10, 20, 30, 40, 50, 35, 15, 5}}, "....!!.."},
		"catches up":            {[][]int64{{10, 20, 30, 40, 50, none}}, "....!."},
		"no leader answers":     {[][]int64{{10, 20, unknown, 40, 50, 60, 70, 80}}, ".......!"},
		"one leader is silent":  {[][]int64{{10, 20, 30, 40, 50}, {900, 900, unknown, unknown, unknown}}, "....!"},
		"others wait their end": {[][]int64{{10, 20, 30, 40, 50}, {900, 700, 500, 300, 100}}, "....."},
		"others have ended":     {[][]int64{{10, 20, 30, 40, 50}, {900, 900, none, none, none}}, "....."},
		"further moves begin": {
			[][]int64{{50, 49, 48, 47, 46}, {none, none, none, 900, 899}, {none, none, none, none, 900}}, ".....",
		},
	} {
		got, _ := watchSamples(len(tc.want), func(i int, s *LackSample) {
			for id, lack := range tc.megabytes {
				if lack[i] != none {
					s.Replicas[uint64(id)] = Lack{Bytes: max(lack[i], 0) * 1e6, Unknown: lack[i] == unknown}
				}
			}
		})
		if got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

func TestGainNeedsComparableEvidence(t *testing.T) {
	for name, lack := range map[string]func(i int) Lack{
		"a tiny lack": func(i int) Lack { return Lack{Bytes: int64(i) * 1000} },
		"new leaders": func(i int) Lack { return Lack{Bytes: int64(i+1) * 1e7, Term: uint64(i / 3)} },
	} {
		if marks, _ := watchSamples(9, func(i int, s *LackSample) { s.Replicas[1] = lack(i) }); marks != "........." {
			t.Errorf("%s: %s", name, marks)
		}
	}
}

func TestOnlyAReachedThrottleIsNamed(t *testing.T) {
	const setting, limit = "snapshot.max_bytes_per_second", 256 << 10
	sends := func(node int32, share float64, i int) Throttle {
		return Throttle{setting, node, limit, int64(share * limit * sampleEvery.Seconds() * float64(i))}
	}
	yields := Throttle{Setting: YieldSetting, Node: 2}
	onlyIf := func(listed bool, t Throttle) []Throttle {
		if listed {
			return []Throttle{t}
		}
		return nil
	}

	for name, throttles := range map[string]func(i int) []Throttle{
		"one of two is reached": func(i int) []Throttle { return []Throttle{sends(1, 0.9, i), sends(2, 0.3, i)} },
		"it was lifted":         func(i int) []Throttle { return onlyIf(i < 4, sends(1, 1, i)) },
		"it is new":             func(i int) []Throttle { return onlyIf(i == 4, sends(1, 1, i)) },
		"it yields":             func(int) []Throttle { return []Throttle{yields} },
		"it seldom yields":      func(i int) []Throttle { return onlyIf(i == 4, yields) },
	} {
		_, p := watchSamples(5, func(i int, s *LackSample) {
			s.Replicas[1], s.Throttles = Lack{RaftGroup: "t-0", Bytes: int64(i+1) * 1e8}, throttles(i)
		})
		golden(t, name, []api.Problem{*p})
	}
}

func TestNotGainingExplainsTheLag(t *testing.T) {
	cl, answers := healthy()
	for _, a := range answers {
		a.State.Replicas.Version = "0.10.0"
	}
	third := &answers[2].State.Replicas
	third.Replicas[0].State = stateReceiving
	third.GroupProblems = []api.GroupProblem{
		{Problem: api.Problem{Kind: "not_gaining", Level: api.LevelWarning, Nodes: []int32{3}}},
	}

	h := Look(cl, answers).Health
	causes := Triage(&h).Causes
	if len(causes) != 1 || h.Problems[causes[0].Problems[0]].Kind != "not_gaining" {
		t.Errorf("%v have the causes %+v", kinds(h), causes)
	}
	if !slices.Contains(kinds(h), "receiving") || Triage(&h).Clients.Affected != adminapi.AffectedNo {
		t.Errorf("%v: %+v", kinds(h), Triage(&h).Clients)
	}
}

func TestThrottleOfANodeThatGains(t *testing.T) {
	const limit = 1 << 20
	for share, want := range map[float64]bool{0.9: true, 0.3: false} {
		var w GainWatch
		for i := range 3 {
			passed := time.Duration(i) * sampleEvery
			sent := int64(share * limit * passed.Seconds())
			w.Add(3, LackSample{
				At: time.Unix(0, 0).Add(passed), Replicas: map[uint64]Lack{1: {RaftGroup: "t-0", Bytes: 1e9 - sent}},
				Throttles: []Throttle{{"leader.replication.throttled.rate", 1, limit, sent}},
			})
		}
		if p := w.Throttled(3); (p != nil) != want {
			t.Errorf("at %v of the limit: %+v", share, p)
		}
	}
}
