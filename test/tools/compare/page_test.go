//go:build linux

package main

import (
	"strconv"
	"strings"
	"testing"
)

func TestRunsOfOneCommitShareASentence(t *testing.T) {
	r := &results{}
	run := func(p peer, method string, otherWork float64) {
		r.Rows = append(r.Rows, &row{Session: &session{
			Machine: "2 CPUs (X), 24 GiB, Linux 7", Method: method, Others: &otherWork,
			Peers: map[string]string{p.name(): p.about()},
		}})
	}
	run(&apacheKafka{}, "1 round", 1)
	run(&chronikPeer{at: "abc"}, "1 round", 2)
	run(&chronikPeer{at: "abc"}, "1 round", 3)
	want := "Chronik of commit abc ran on 2 CPUs (X), 24 GiB: 1 round.\n"
	if got := r.conditions(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	run(&chronikPeer{at: "def"}, "1 round", 30)
	run(&chronikPeer{at: "def"}, "2 rounds", 1)
	run(&apacheKafka{}, "3 rounds", 1)
	want += "Chronik of commit def ran on 2 CPUs (X), 24 GiB: 1 round. Other rows had 2 rounds.\n" +
		"The other server ran on 2 CPUs (X), 24 GiB: 3 rounds.\nOther work took up to 30 % of the machine.\n"
	if got := r.conditions(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLongRunShowsItsTrend(t *testing.T) {
	r := &results{now: &session{}}
	for i, v := range []float64{200, 220, 900, 100, 300, 320} {
		r.add(strconv.Itoa(i), nodeMemory, "MiB", "chronik", 1, v)
	}
	if got := overTime(r); !strings.Contains(got, "| 210 MiB | 310 MiB | 100 MiB | 900 MiB |") {
		t.Errorf("the table is\n%s", got)
	}
}
