package layout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/snapshot"
)

// past is the store of a cluster whose nodes 1 and 2 lead the groups 1 and 2. Virtual time begins at a full day.
type past struct {
	t     *testing.T
	b     *buckettest.Mem
	c     *Cluster
	start time.Time
	keep  time.Duration
}

func withPast(t *testing.T, keep time.Duration, test func(*past)) {
	synctest.Test(t, func(t *testing.T) {
		b := buckettest.NewMem()
		test(&past{t: t, b: b, c: &Cluster{b: b, id: testCluster}, start: time.Now(), keep: keep})
	})
}

func (p *past) note(at time.Time, node ident.NodeID, groups map[ident.RaftGroupID]ident.Index) {
	n := Note{At: at, Node: node, Every: time.Minute, Keep: p.keep, Total: 2, RaftGroups: groups}
	testkit.NoErr(p.t, p.c.NoteRecoveryPoint(p.t.Context(), n))
}

// run lets minutes pass, in which these nodes write their notes.
func (p *past) run(minutes int, nodes ...ident.NodeID) {
	for range minutes {
		time.Sleep(time.Minute)
		for _, n := range nodes {
			p.note(time.Now(), n, map[ident.RaftGroupID]ident.Index{ident.RaftGroupID(n): 5})
		}
	}
}

// offers compares the ranges, whose times count from the start.
func (p *past) offers(want ...string) {
	p.t.Helper()
	var got []string
	for _, r := range testkit.Must(p.c.RecoveryPoints(p.t.Context())).Ranges() {
		got = append(got, fmt.Sprintf("%v-%v/%v lacks %d", r.From.Sub(p.start), r.To.Sub(p.start), r.Every, r.Missing))
	}
	if !slices.Equal(got, want) {
		p.t.Fatalf("offered:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func (p *past) choose(at time.Duration, groups ...ident.RaftGroupID) (*Cover, error) {
	return p.c.ChooseRecoveryPoint(p.t.Context(), p.start.Add(at),
		func(_ context.Context, cv *Cover) (l []string, _ error) {
			for _, g := range groups {
				if !cv.Covers(g) {
					l = append(l, fmt.Sprint("g", g))
				}
			}
			return l, nil
		})
}

// backup stores a manifest without contents, and returns its name.
func (p *past) backup(index ident.Index, at time.Duration) string {
	m := Manifest{
		Info:  Info{Cluster: testCluster, RaftGroup: 1, Index: index, LeaderTerm: 2, CreatedAt: p.start.Add(at)},
		Files: []File{{ManifestFile: snapshot.ManifestFile{Name: checkpoint.FileName}}},
	}
	b := m.Append(nil)
	name := p.c.GroupDir(1) + ManifestsDir + refName(index, 2, b[len(b)-32:])
	testkit.NoErr(p.t, p.b.Put(p.t.Context(), name, b))
	return name
}

// Rule P2: all groups have the same grid, and a time goes back to it.
func TestRecoveryPointsThinOut(t *testing.T) {
	withPast(t, 30*time.Hour, func(p *past) {
		p.run(32*60, 1, 2)
		want := []string{
			"2h0m0s-8h0m0s/1h0m0s lacks 0", "8h15m0s-31h0m0s/15m0s lacks 0", "31h1m0s-32h0m0s/1m0s lacks 0",
		}
		p.offers(want...)
		if lists, reads := p.b.Calls(buckettest.OpList), p.b.Calls(buckettest.OpRead); lists != 2 || reads != 0 {
			p.t.Errorf("%d listings and %d reads", lists, reads)
		}
		testkit.NoErr(p.t, p.c.RemoveOldRecoveryPoints(p.t.Context(), p.keep))
		p.offers(want...)
		if n := len(p.b.Names("")); n > 2*(7+92+70) {
			p.t.Errorf("%d notes are left", n)
		}
		for asked, got := range map[time.Duration]time.Duration{
			3*time.Hour + 59*time.Minute:  3 * time.Hour,
			14*time.Hour + 29*time.Minute: 14*time.Hour + 15*time.Minute,
			31*time.Hour + 90*time.Second: 31*time.Hour + time.Minute,
		} {
			if cv := testkit.Must(p.choose(asked, 1, 2)); cv.At.Sub(p.start) != got {
				p.t.Errorf("%v goes back to %v, want %v", asked, cv.At.Sub(p.start), got)
			}
		}
	})
}

// Rule W1: neither the clock of the reader nor that of a node makes a recovery point old.
func TestRecoveryPointsAgeByTheStore(t *testing.T) {
	withPast(t, time.Hour, func(p *past) {
		p.run(5, 1, 2)
		p.note(p.start.Add(720*time.Hour), 2, map[ident.RaftGroupID]ident.Index{2: 5})
		time.Sleep(7 * 24 * time.Hour)
		testkit.NoErr(p.t, p.c.RemoveOldRecoveryPoints(p.t.Context(), p.keep))
		p.offers("1m0s-5m0s/1m0s lacks 0", "720h0m0s-720h0m0s/0s lacks 1")
	})
}

func TestUncoveredRecoveryPointIsRefused(t *testing.T) {
	withPast(t, time.Hour, func(p *past) {
		if _, err := p.choose(0, 1); !errors.Is(err, ErrNoRecoveryPoints) {
			p.t.Fatalf("a store without notes: %v", err)
		}
		p.run(2, 1, 2)
		p.run(2, 1)
		p.run(1, 1, 2)
		p.run(3)
		p.run(2, 1, 2)
		p.offers("1m0s-2m0s/1m0s lacks 0", "3m0s-4m0s/1m0s lacks 1", "5m0s-5m0s/0s lacks 0", "9m0s-10m0s/1m0s lacks 0")
		testkit.Must(p.choose(4*time.Minute, 1))
		p.b.Flip(p.b.Names(fmt.Sprintf("%s%d-2-", p.c.recoveryPointsDir(), p.start.Add(9*time.Minute).UnixMilli()))[0],
			20)
		for _, at := range []time.Duration{0, 250 * time.Second, 6 * time.Minute, 9 * time.Minute, 601 * time.Second} {
			_, err := p.choose(at, 1, 2)
			testkit.GoldenErr(p.t, at.String(), err)
		}
	})
}

// A backup of a recovery point that is gone is never replaced by an older one.
func TestBackupOfARecoveryPoint(t *testing.T) {
	withPast(t, time.Hour, func(p *past) {
		ctx, names := p.t.Context(), map[ident.Index]string{}
		for i := range ident.Index(9) {
			names[i+1] = p.backup(i+1, time.Duration(i+1)*time.Minute)
		}
		time.Sleep(5 * time.Minute)
		p.note(time.Now(), 1, map[ident.RaftGroupID]ident.Index{1: 5, 2: 0})
		p.note(time.Now(), 2, map[ident.RaftGroupID]ident.Index{1: 4}) // a deposed leader
		cv := testkit.Must(p.choose(5*time.Minute, 1, 2))
		if m := testkit.Must(cv.Backup(ctx, 1)); m.Index != 5 || testkit.Must(cv.Backup(ctx, 2)) != nil {
			p.t.Fatalf("index %d", m.Index)
		}
		p.b.Flip(names[5], 30)
		for _, g := range []ident.RaftGroupID{1, 3} {
			_, err := cv.Backup(ctx, g)
			testkit.WantErr(p.t, err, ErrNoBackup)
		}
		for minute, want := range map[time.Duration]ident.Index{1: 1, 4: 4, 5: 4, 6: 6, 60: 9} {
			if m := testkit.Must(p.c.BackupAt(ctx, 1, p.start.Add(minute*time.Minute))); m.Index != want {
				p.t.Errorf("minute %d: index %d, want %d", minute, m.Index, want)
			}
		}
		_, err := p.c.BackupAt(ctx, 1, p.start)
		testkit.WantErr(p.t, err, ErrNoBackup)
	})
}

// The names and bytes of notes never change.
func TestNoteFormat(t *testing.T) {
	withPast(t, 24*time.Hour, func(p *past) {
		p.note(p.start, 3, map[ident.RaftGroupID]ident.Index{7: 9})
		b := p.b.Bytes(testCluster + "/moments/946684800000-3-1-2-60000-86400000")
		const want = "6368726f6e6d6f6d" + "01" + "00000001" + "0000000000000007" + "0000000000000009" + "0fd9a8f8"
		if got := fmt.Sprintf("%x", b); got != want {
			p.t.Fatalf("%q: %s", p.b.Names(""), got)
		}
		b = slices.Clone(b)
		b[len(noteMagic)]++
		_, err := decodeNote(b)
		testkit.WantErr(p.t, err, codec.ErrNewer)
	})
}

// FuzzNote reads any name and bytes of a note. Accepted bytes give the same groups again.
func FuzzNote(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("946684800000-3-1-2-60000-86400000", encodeNote(map[ident.RaftGroupID]ident.Index{7: 9, 1: 0}))
	f.Fuzz(func(t *testing.T, name string, b []byte) {
		defer testkit.Bound(t, len(name)+len(b))()
		if n, ok := parseNoteName(bucket.Object{Name: name}); ok && (n.Every <= 0 || n.Keep < 0) {
			t.Fatalf("%q: %+v", name, n)
		}
		groups, err := decodeNote(b)
		if err == nil && !maps.Equal(testkit.Must(decodeNote(encodeNote(groups))), groups) {
			t.Fatalf("%x: %v", b, groups)
		}
	})
}
