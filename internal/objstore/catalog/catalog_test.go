package catalog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/stores"
	"chronik/internal/raft/checkpoint"
)

// backupIndex is the index of each backup.
const backupIndex = 10

// site is an object store in virtual time.
type site struct {
	t     *testing.T
	mem   *buckettest.Mem
	store *layout.Store
}

func inSite(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		mem := buckettest.NewMem()
		test(&site{t, mem, layout.New(mem)})
	})
}

func (s *site) folder(cluster string) *layout.Cluster { return testkit.Must(s.store.Cluster(cluster)) }

// pinned is the checkpoint file of a backup.
type pinned []byte

func (p pinned) ReadPinned(_ context.Context, _ string, b []byte, off int64) error {
	copy(b, p[off:])
	return nil
}

// backUp uploads the state of a Raft group.
func (s *site) backUp(cluster string, g ident.RaftGroupID, info layout.Info, state string) {
	fs := vfs.NewCrashableMem()
	testkit.Mkdirs(s.t, fs, "/replica")
	ck := checkpoint.Checkpoint{Group: g, Point: checkpoint.Point{Index: backupIndex, Term: 1}}
	testkit.Must(checkpoint.Write(fs, "/replica", ck, checkpoint.None, testkit.Blob([]byte(state))))
	file := testkit.Must(vfs.ReadFile(fs, path.Join("/replica", checkpoint.FileName), 1<<20))

	info.Index, info.Term, info.Node, info.CreatedAt = backupIndex, 1, 1, time.Now()
	claim := testkit.Must(s.folder(cluster).Claim(s.t.Context(), g, 1, 1, layout.WriteOptions{}))
	files := []checkpoint.DataFile{{Name: checkpoint.FileName, Size: int64(len(file))}}
	testkit.Must(claim.Upload(s.t.Context(), info, files, pinned(file)))
}

// add adds a cluster of one node, whose metadata also has these lines.
func (s *site) add(cluster string, lines ...string) {
	const node = `"node":1,"store":"00000000000000000000000000000001"`
	lines = append(lines, `{"broker":{`+node+`}}`,
		`{"group":{"group":1,"generation":1,"replicas":[{"id":1,`+node+`}]}}`)

	header := fmt.Sprintf(`{"format":"chronik-metadata","version":13,"index":%d,"level":1,"cluster_id":%q,`+
		`"coordinators":1,"next_group":2,"next_replica":2,"next_producer_id":0}`, backupIndex, cluster)
	image := slices.Concat([]string{header}, lines, []string{fmt.Sprintf(`{"end":%d}`, len(lines))})
	s.backUp(cluster, ident.MetaRaftGroup, layout.Info{Name: "__meta", Kind: ident.KindMetadata}, strings.Join(image, "\n"))
}

func (s *site) restored(cluster, from string) {
	testkit.NoErr(s.t, s.folder(cluster).PutParent(s.t.Context(), layout.Parent{Cluster: from, At: time.Now()}))
}

func (s *site) runs(cluster string) {
	testkit.NoErr(s.t, s.folder(cluster).WriteMark(s.t.Context(), 1))
}

// Each case begins with the clusters "old" and "other", which are unrelated and have just become quiet.
func TestRulesOfARemoval(t *testing.T) {
	for name, tc := range map[string]struct {
		removes bool
		prepare func(*site, *Removal)
	}{
		"F1: foreign files": {false, func(s *site, r *Removal) {
			testkit.NoErr(s.t, s.mem.Put(s.t.Context(), "photos/cat.jpg", nil))
			time.Sleep(Quiet)
			r.Cluster = "photos"
		}},
		"F2: it is quiet": {true, func(*site, *Removal) {}},
		"F2: it is almost quiet": {false, func(s *site, _ *Removal) {
			s.runs("old")
			time.Sleep(Quiet - time.Second)
		}},
		"F2: it has just answered": {false, func(_ *site, r *Removal) { r.Running = &api.Cluster{ClusterID: "old"} }},
		"F3: a stopped cluster copies from it": {false, func(s *site, _ *Removal) {
			s.add("new", `{"tiers":{"ancestors":["old"]}}`)
		}},
		"F3: a running cluster has no backup": {false, func(s *site, _ *Removal) { s.runs("new") }},
		"F3: an ended cluster has no backup": {true, func(s *site, _ *Removal) {
			s.runs("new")
			time.Sleep(Quiet)
		}},
		"F3: the backup of the asked cluster is current": {true, func(_ *site, r *Removal) {
			r.Running = &api.Cluster{ClusterID: "other", MetaIndex: backupIndex}
		}},
		"the asked cluster may be a copy": {false, func(_ *site, r *Removal) {
			r.Running = &api.Cluster{ClusterID: "other", MetaIndex: backupIndex, Unconfirmed: true}
		}},
		"F3: the backup of the asked cluster is stale": {false, func(_ *site, r *Removal) {
			r.Running = &api.Cluster{ClusterID: "other", MetaIndex: backupIndex + 1}
		}},
		"F4: only an unrelated cluster runs": {false, func(s *site, r *Removal) {
			s.runs("other")
			r.LastBackup = false
		}},
		"F4: a descendant is stopped": {false, func(s *site, r *Removal) {
			s.restored("other", "old")
			r.LastBackup = false
		}},
		"F4: a descendant runs": {true, func(s *site, r *Removal) {
			s.restored("other", "old")
			s.runs("other")
			r.LastBackup = false
		}},
		"F4: an ancestor runs": {true, func(s *site, r *Removal) {
			s.restored("old", "other")
			time.Sleep(Quiet)
			s.runs("other")
			r.LastBackup = false
		}},
		"F5: an interrupted removal is finished": {true, func(s *site, r *Removal) {
			s.mem.Fault(func(op buckettest.Op, name string) error {
				if op == buckettest.OpDelete && strings.HasPrefix(name, "old/") {
					return errors.New("interrupted")
				}
				return nil
			})
			if _, err := r.Run(s.t.Context()); err == nil {
				s.t.Fatal("the removal has not failed")
			}
			s.mem.Fault(nil)
			r.LastBackup = false
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.add("old")
				s.add("other")
				time.Sleep(Quiet)
				r := Removal{Store: s.store, Cluster: "old", Whole: true, LastBackup: true}
				tc.prepare(s, &r)

				want := s.mem.Names("")
				if tc.removes {
					want = slices.DeleteFunc(want, func(name string) bool { return strings.HasPrefix(name, "old/") })
				}
				_, checked := r.Check(s.t.Context())
				_, ran := r.Run(s.t.Context())
				if (checked == nil) != tc.removes || (ran == nil) != tc.removes {
					s.t.Errorf("the check has the error %v, and the removal %v", checked, ran)
				}
				if left := s.mem.Names(""); !slices.Equal(left, want) {
					s.t.Errorf("left are %q, want %q", left, want)
				}
			})
		})
	}
}

func TestChooseNeverGuesses(t *testing.T) {
	inSite(t, func(s *site) {
		want := func(id, want string) {
			s.t.Helper()
			got, err := Choose(s.t.Context(), s.store, id)
			if (err != nil) != (want == "") || (err == nil && got.ID() != want) {
				s.t.Errorf("%q gives %+v and %v, want %q", id, got, err, want)
			}
		}

		want("", "")
		s.add("a")
		want("", "a")
		want("b", "")
		s.add("b")
		want("", "")
		want("b", "b")
	})
}

func TestDescribePutsTheNewestBackupFirst(t *testing.T) {
	inSite(t, func(s *site) {
		s.runs("a") // it has no backup
		s.add("b")
		time.Sleep(time.Hour)
		s.add("c")
		s.restored("c", "b")

		var got []string
		for _, c := range Describe(s.t.Context(), s.store, []string{"a", "b", "c"}) {
			got = append(got, fmt.Sprintf("%s from %q: %v", c.ID, c.Origin.Cluster, c.Problem == ""))
		}
		if want := []string{`c from "b": true`, `b from "": true`, `a from "": false`}; !slices.Equal(got, want) {
			s.t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestTheNameOfATopicCountsOnlyInAncestors(t *testing.T) {
	inSite(t, func(s *site) {
		for i, p := range []struct{ cluster, topic, id string }{
			{"own", "orders", "new"},
			{"drill", "orders", "new"},
			{"parent", "orders", "former"},
			{"parent", "payments", "unrelated"},
			{"sibling", "orders", "former"},
			{"stranger", "orders", "foreign"},
		} {
			info := layout.Info{Name: p.topic + "-0", Topic: p.topic, TopicID: p.id, Kind: ident.KindPartition}
			s.backUp(p.cluster, ident.RaftGroupID(10+i), info, "")
		}
		s.restored("own", "parent")

		var got []string
		for _, f := range testkit.Must(FindElsewhere(s.t.Context(), s.store, s.folder("own"), "orders", "new")) {
			for _, topic := range f.Topics {
				got = append(got, f.Cluster+"/"+topic.ID)
			}
		}
		if want := []string{"drill/new", "parent/former", "sibling/former"}; !slices.Equal(got, want) {
			s.t.Errorf("%q, want %q", got, want)
		}
	})
}

// In a directory, nothing at all is left, because an empty folder would count as a cluster.
func TestARemovalLeavesNoDirectory(t *testing.T) {
	dir := t.TempDir()
	b := testkit.Must(stores.Open("file://"+dir, stores.Options{}))
	for _, name := range []string{"old/nodes/1", "old/groups/7/objects/x"} {
		testkit.NoErr(t, b.Put(t.Context(), name, nil))
		testkit.NoErr(t, os.Chtimes(dir+"/"+name, time.Time{}, time.Now().Add(-time.Hour)))
	}
	r := Removal{Store: layout.New(b), Cluster: "old", Whole: true, LastBackup: true}
	testkit.Must(r.Run(t.Context()))
	if left := testkit.Must(b.Dirs(t.Context(), "")); len(left) > 0 {
		t.Errorf("left are %q", left)
	}
}
