package fetch

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"
)

var priorities = map[string]Priority{
	"meta": PriorityMeta, "clients": PriorityClients, "voter": PriorityVoter, "learner": PriorityLearner,
}

// TestQueue runs testdata/queue. Each command prints the jobs that start, and those that wait then.
//
//	slots n=N         a new queue
//	add, replace      one job in each line: NAME PRIORITY small|large [COPIES]
//	end NAME...
func TestQueue(t *testing.T) {
	var q queue
	turns, names := map[string]*turn{}, map[*turn]string{}
	parse := func(input string) (all []*turn) {
		for line := range strings.Lines(input) {
			var name, priority, size string
			job := &turn{shares: 1}
			_, _ = fmt.Sscan(line, &name, &priority, &size, &job.Copies)
			if job.Priority = priorities[priority]; size == "large" {
				job.shares = Shares
			}
			turns[name], names[job], all = job, name, append(all, job)
		}
		return all
	}
	list := func(all []*turn) (text string) {
		for _, job := range all {
			text += " " + names[job]
		}
		return text
	}

	datadriven.RunTest(t, "testdata/queue", func(t *testing.T, d *datadriven.TestData) string {
		var started []*turn
		switch d.Cmd {
		case "slots":
			var n int
			d.ScanArgs(t, "n", &n)
			q = newQueue(n)
		case "add":
			for _, job := range parse(d.Input) {
				started = append(started, q.add(job)...)
			}
		case "replace":
			started = q.replace(parse(d.Input))
		case "end":
			for _, arg := range d.CmdArgs {
				started = append(started, q.end(turns[arg.Key])...)
			}
		}
		return fmt.Sprintf("start:%s\nwait:%s\nfree: %d", list(started), list(q.waiting), q.free)
	})
}

// In any order of events, the shares add up, and each job that is not withdrawn starts exactly once.
func TestEachJobStartsOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q, starts := newQueue(rapid.IntRange(1, 3).Draw(t, "slots")), map[*turn]int{}
		var live []*turn
		note := func(started []*turn) {
			for _, job := range started {
				starts[job]++
			}
		}
		end := func(k int) {
			note(q.end(live[k]))
			note(q.end(live[k]))
			live = slices.Delete(live, k, k+1)
		}

		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				job := &turn{shares: rapid.SampledFrom([]int{1, Shares}).Draw(t, "shares")}
				job.Priority = Priority(rapid.IntRange(0, 3).Draw(t, "priority"))
				live = append(live, job)
				note(q.add(job))
			},
			"end": func(t *rapid.T) {
				if len(live) > 0 {
					end(rapid.IntRange(0, len(live)-1).Draw(t, "job"))
				}
			},
			"": func(t *rapid.T) {
				taken := 0
				for _, job := range live {
					taken += starts[job] * job.shares
				}
				if taken != q.total-q.free {
					t.Fatalf("the jobs have %d shares, and %d of %d are free", taken, q.free, q.total)
				}
			},
		})
		for len(live) > 0 {
			end(slices.IndexFunc(live, func(job *turn) bool { return starts[job] == 1 }))
		}
	})
}

var places = map[string]place{"backup": confirmedBackup, "disk": thisDisk, "any-backup": anyBackup}

var answers = map[string]error{
	"absent": ErrAbsent, "refused": ErrRefused, "wrong": ErrWrongBytes, "silent": errors.New("timeout"),
}

// TestOrder runs testdata/order. Each command prints the copies that are asked then, and those that may have bytes
// which they have not sent.
//
//	copies            one in each line: NAME FACT...
//	answer NAME=WHAT...
//	wait seconds=N
func TestOrder(t *testing.T) {
	var all []candidate
	var names []string
	now := time.Unix(0, 0)

	datadriven.RunTest(t, "testdata/order", func(t *testing.T, d *datadriven.TestData) string {
		switch d.Cmd {
		case "copies":
			all, names = nil, nil
			for line := range strings.Lines(d.Input) {
				words := strings.Fields(line)
				is := func(fact string) bool { return slices.Contains(words[1:], fact) }
				at, named := places[words[0]]
				if !named {
					at = otherNode
				}
				names, all = append(names, words[0]), append(all, candidate{
					place: at, silentElsewhere: is("silent-elsewhere"), incomplete: is("incomplete"),
					degraded: is("degraded"), far: is("far"), busy: is("busy"), leads: is("leads"),
				})
			}
		case "answer":
			for _, arg := range d.CmdArgs {
				all[slices.Index(names, arg.Key)].note(answers[arg.Vals[0]], now)
			}
		case "wait":
			var n int
			d.ScanArgs(t, "seconds", &n)
			now = now.Add(time.Duration(n) * time.Second)
		}

		asked, mayHave := "ask:", "may have:"
		for _, i := range order(all, now) {
			asked += " " + names[i]
		}
		for i, c := range all {
			if c.Err != nil {
				mayHave += " " + names[i]
			}
		}
		return asked + "\n" + mayHave
	})
}
