package raftgroup

import (
	"testing"

	"chronik/internal/base/ident"
)

func TestCheckpointDue(t *testing.T) {
	p := Policy{ThresholdEntries: 100, ThresholdBytes: 1000}
	for _, c := range []struct {
		name    string
		p       Policy
		entries uint64
		bytes   int64
		want    string
	}{
		{"nothing applied", p, 0, 5000, ""},
		{"below both", p, 99, 999, ""},
		{"entries", p, 100, 0, "entries"},
		{"bytes", p, 1, 1000, "bytes"},
		{"both off", Policy{}, 1 << 40, 1 << 40, ""},
	} {
		if got := checkpointDue(&c.p, c.entries, c.bytes); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestDefaultKeepEntries(t *testing.T) {
	for th, want := range map[uint64]uint64{0: 0, 100: 10, 10000: 1000, 50000: 5000, 1 << 40: 5000} {
		if got := defaultKeepEntries(th); got != want {
			t.Errorf("%d: %d, want %d", th, got, want)
		}
	}
}

func TestTrimTo(t *testing.T) {
	// Every entry has 10 bytes.
	size := func(after, to ident.Index) int64 { return 10 * int64(to-after) }
	base := trimInput{
		Checkpoint: 1000, Applied: 1200, First: 101, KeepEntries: 50, KeepBytes: 16 << 20,
		HoldBytes: 3000, Bytes: size,
	}
	with := func(f func(*trimInput)) trimInput { in := base; f(&in); return in }
	for _, c := range []struct {
		name string
		in   trimInput
		want ident.Index
	}{
		{"keeps entries before the checkpoint", base, 950},
		{"keeps by bytes", with(func(in *trimInput) { in.KeepBytes = 205 }), 980},
		{"keeps nothing when one entry is too large", with(func(in *trimInput) { in.KeepBytes = 5 }), 1000},
		{"yields what it keeps", with(func(in *trimInput) { in.Yield = 970 }), 970},
		{"yields nothing after the checkpoint", with(func(in *trimInput) { in.Yield = 1100 }), 1000},
		{
			"a follower does not yield",
			with(func(in *trimInput) { in.Yield = 970; in.Followers = []trimFollower{{true, 900}} }), 900,
		},
		{"no checkpoint", with(func(in *trimInput) { in.Checkpoint = 0 }), 100},
		{"checkpoint in the kept range", with(func(in *trimInput) { in.Checkpoint = 30; in.First = 1 }), 0},
		{"never above applied", with(func(in *trimInput) { in.KeepEntries = 0; in.Applied = 990 }), 990},
		{"everything is trimmed already", with(func(in *trimInput) { in.First = 960 }), 959},
		{"dead follower holds nothing", with(func(in *trimInput) { in.Followers = []trimFollower{{false, 900}} }), 950},
		{
			"alive follower behind holds",
			with(func(in *trimInput) { in.Followers = []trimFollower{{true, 900}, {true, 940}} }), 900,
		},
		{
			"alive follower ahead holds nothing",
			with(func(in *trimInput) { in.Followers = []trimFollower{{true, 1100}} }), 950,
		},
		{
			"alive follower too far behind", with(func(in *trimInput) { in.Followers = []trimFollower{{true, 649}} }),
			950,
		},
		{
			"alive follower just not too far", with(func(in *trimInput) { in.Followers = []trimFollower{{true, 650}} }),
			650,
		},
		{
			"one too far, one not",
			with(func(in *trimInput) { in.Followers = []trimFollower{{true, 200}, {true, 700}} }), 700,
		},
		{
			"follower beyond help",
			with(func(in *trimInput) { in.HoldBytes = 1 << 40; in.Followers = []trimFollower{{true, 0}} }), 950,
		},
		{
			"follower at the last trimmed entry",
			with(func(in *trimInput) { in.HoldBytes = 1 << 40; in.Followers = []trimFollower{{true, 100}} }), 100,
		},
		{"pin holds", with(func(in *trimInput) { in.Pinned = []ident.Index{400} }), 400},
		{"pin at the checkpoint", with(func(in *trimInput) { in.Pinned = []ident.Index{1000} }), 950},
		{"pin below the log holds nothing", with(func(in *trimInput) { in.Pinned = []ident.Index{50} }), 950},
		{
			"pin below the log hides no other", with(func(in *trimInput) { in.Pinned = []ident.Index{50, 400, 700} }),
			400,
		},
		{"pin at the last trimmed entry", with(func(in *trimInput) { in.Pinned = []ident.Index{100} }), 100},
		{
			"without sizes", with(func(in *trimInput) { in.Bytes = nil; in.Followers = []trimFollower{{true, 300}} }),
			300,
		},
		{"empty log", trimInput{}, 0},
	} {
		if got := trimTo(c.in); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}
