package partition

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
)

// replicaSource gives a backfill the files of another replica. change may alter them.
type replicaSource struct {
	from   *tiered
	change func([]byte) []byte
}

func (s replicaSource) Open(i segment.Info, from int64) (io.ReadCloser, error) {
	b := make([]byte, i.Size)
	n, err := s.from.sm.ReadFile(i.Name(), b, 0)
	if s.change != nil {
		b = s.change(b)
	}
	return io.NopCloser(bytes.NewReader(b[min(from, int64(n)):n])), err
}

func (replicaSource) Failed(error) {}

// stage writes a snapshot of source without the omitted files into dir. Without any, it omits all that it can.
func stage(source *tiered, fs vfs.FS, dir string, omitted ...string) ([]byte, []raftgroup.CaptureFile) {
	blob, files := takeCheckpoint(source.t, source.sm)
	if omitted == nil {
		pin := source.sm.log.Capture()
		defer pin.Release()
		omitted = namesOf(withFiles(pin.SealedFiles()))
	}
	var missing []checkpoint.DataFile
	kept := testkit.Tree{}
	for _, f := range files {
		if slices.Contains(omitted, f.Name) {
			missing = append(missing, checkpoint.DataFile{Name: f.Name, Size: f.Size})
		} else {
			kept[f.Name] = content(source.t, source.fs, source.sm.dir, f)
		}
	}
	kept.Write(source.t, fs, dir)
	source.must(checkpoint.WriteMissing(fs, dir, missing))
	return blob, files
}

// newIncomplete returns a replica with the state of source, and without its sealed segments.
func newIncomplete(source *tiered) *tiered {
	p := &tiered{t: source.t, fs: vfs.NewCrashableMem(), store: source.store}
	p.r = &fakeReplica{alive: 3, term: source.r.term - 1, index: source.r.index}
	p.open(stage(source, p.fs, "p"))
	p.t.Cleanup(func() { p.must(p.sm.Close()) })
	return p
}

func (p *tiered) backfill(source *tiered) {
	p.t.Helper()
	missing, _ := p.sm.Missing()
	for _, i := range missing {
		p.must(p.sm.Backfill(background(), []segment.Info{i}, []segment.Source{replicaSource{from: source}})[0])
	}
	p.must(p.sm.RemoveParts())
}

func (p *tiered) hasList() bool {
	_, err := p.fs.Stat("p/" + checkpoint.MissingName)
	return err == nil
}

func TestSealForBackfill(t *testing.T) {
	p, r := newPartition(t)
	seals := func(above int64) bool {
		before, done := r.index, false
		p.SealForBackfill(above, func() { done = true })
		if done != (r.index > before) {
			t.Errorf("done: %v, after %d entries", done, r.index-before)
		}
		return done
	}
	if seals(0) {
		t.Error("an empty log is sealed")
	}

	mustAppend(t, p, build(t, 1, 10_000, 1, -1, -1, -1))
	if seals(p.Size()) || !seals(p.Size()-1) || seals(0) {
		t.Error("only a log above the size is sealed, and only once")
	}
	if _, sealed := p.sm.log.Tiers().LocalSegments(); !sealed {
		t.Error("the entry has sealed nothing")
	}

	small := plain(t, 1, 1)
	mustAppend(t, p, small)
	if limit := int64(sealedShare * len(small)); seals(limit) || !seals(limit-1) {
		t.Error("only an active segment above its share is sealed")
	}
}

// Rule V4: clients retry these errors, and the replica is not repaired for them.
func TestReadsOfAnIncompleteReplica(t *testing.T) {
	source := newTiered(t, newMemStore()).fill(10)
	p := newIncomplete(source)
	segments := source.Segments()
	active := segments[len(segments)-1]
	missing, n := p.sm.Missing()
	if !slices.Equal(missing, segments[:len(segments)-1]) || n != source.Size()-active.Size {
		t.Errorf("%d bytes of %+v are missing", n, missing)
	}
	if p.Size() != active.Size {
		t.Errorf("%d bytes are on the disk, want %d", p.Size(), active.Size)
	}

	for name, read := range map[string]func() error{
		"a fetch":           func() error { _, err := p.Read(0, 1000); return err },
		"committed records": func() error { _, err := p.ReadCommitted(active.BaseOffset-1, 1000); return err },
		"in the file":       func() error { _, err := p.Fetch(Query{MaxBytes: 1 << 20, InFile: true}); return err },
		"a time":            func() error { _, err := p.OffsetForTimestamp(0); return err },
		"a digest":          func() error { _, err := p.Digest(t.Context(), -1, -1); return err },
		"an upload":         func() error { return p.Offload(background(), segments[0], p.store.put) },
	} {
		err := read()
		if !errors.Is(err, ErrMissing) || !errors.Is(err, ErrStorage) || errors.Is(err, ErrOffsetOutOfRange) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if res, err := p.Read(active.BaseOffset, 1000); err != nil || res.Next != active.NextOffset {
		t.Errorf("the active segment is read up to %d: %v", res.Next, err)
	}
	_, err := p.Compact(t.Context(), CompactOptions{KeyBytes: 1 << 20}) // rule V6
	if !errors.Is(err, ErrMissing) || errors.Is(err, ErrStorage) {
		t.Errorf("a pass has begun: %v", err)
	}
	p.must(p.Scrub(t.Context(), nil))
	p.must(p.r.corruption)

	p.backfill(source)
	if got, want := p.answers(active.NextOffset), source.answers(active.NextOffset); got != want {
		t.Errorf("after the backfill, it answers\n%s\nand its source\n%s", got, want)
	}
	compact(t, p.Partition, CompactOptions{})
}

// The CRC does not cover the leader epoch.
func TestBackfillChecksTheEpoch(t *testing.T) {
	source := newTiered(t, nil).fill(10)
	p := newIncomplete(source)
	wrong := replicaSource{source, func(b []byte) []byte { return testkit.Flip(b, 14) }}
	errs := p.sm.Backfill(t.Context(), p.Segments()[:1], []segment.Source{wrong})
	testkit.WantErr(t, errs[0], segment.ErrNoSource)
}

// Rule V4: an absent file needs an intact list that names it.
func TestOpenWithMissingFiles(t *testing.T) {
	source := newTiered(t, nil).fill(10)
	first := source.Segments()[0]
	for name, list := range map[string]func(vfs.FS) error{
		"no list": func(fs vfs.FS) error { return fs.Remove("p/missing") },
		"a short list": func(fs vfs.FS) error {
			return checkpoint.WriteMissing(fs, "p", []checkpoint.DataFile{{Name: first.Name(), Size: first.Size}})
		},
		"a corrupt list": func(fs vfs.FS) error { return vfs.WriteFileSync(fs, "p/missing", []byte("chronmis")) },
	} {
		fs := vfs.NewCrashableMem()
		blob, files := stage(source, fs, "p")
		must(t, VerifyStaged(t.Context(), fs, raftgroup.Staged{Dir: "p", Blob: blob, Files: files}))
		must(t, list(fs))
		err := VerifyStaged(t.Context(), fs, raftgroup.Staged{Dir: "p", Blob: blob, Files: files})
		if !errors.Is(err, raftgroup.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCompleteReplicaOpensWithACorruptList(t *testing.T) {
	p := newTiered(t, nil).fill(10)
	blob, files := stage(p, p.fs, "next", "no file")
	must(t, vfs.WriteFileSync(p.fs, "next/missing", make([]byte, 100)))
	must(t, VerifyStaged(t.Context(), p.fs, raftgroup.Staged{Dir: "next", Blob: blob, Files: files}))
	must(t, p.sm.Install("next", blob))
}

// Rule V5: the part of a segment that is still missing survives an install.
func TestInstallWithMissingFiles(t *testing.T) {
	source := newTiered(t, nil).fill(10)
	p := newIncomplete(source)
	first := p.Segments()[0]
	spoil := func(at int64) []segment.Source {
		return []segment.Source{replicaSource{source, func(b []byte) []byte { return testkit.Flip(b, int(at)) }}}
	}
	testkit.WantErr(t, p.sm.Backfill(t.Context(), []segment.Info{first}, spoil(first.Size-1))[0], segment.ErrNoSource)

	blob, _ := stage(source.fill(5), p.fs, "next", first.Name())
	p.must(p.sm.Install("next", blob))
	if names := p.sm.MissingFiles(); !p.sm.IsIncomplete() || !slices.Equal(names, []string{first.Name()}) {
		t.Fatalf("missing are %v", names)
	}
	p.must(p.sm.RemoveParts())
	p.must(p.sm.Backfill(t.Context(), []segment.Info{first}, spoil(0))[0]) // the first batch is not needed again
	if end := source.HighWatermark(); p.sm.IsIncomplete() || p.answers(end) != source.answers(end) {
		t.Error("it differs from its source")
	}
}

// TestListOfMissingFilesGoesLast cuts the power while a checkpoint replaces one that names missing files.
func TestListOfMissingFilesGoesLast(t *testing.T) {
	source := newTiered(t, nil).fill(10)
	for name, complete := range map[string]func(*tiered){
		"backfilled": func(p *tiered) { p.backfill(source) },
		"dropped":    func(p *tiered) { p.must(p.apply(startEntry(1, p.HighWatermark()-1))) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newIncomplete(source)
			opens := func(blob []byte, files []raftgroup.CaptureFile) *StateMachine {
				t.Helper()
				p.must(vfs.SyncDir(p.fs, "p")) // a removal may be durable at any time
				return open(t, p.fs.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{}), "p", blob, files)
			}
			blob, files := takeCheckpoint(t, p.sm)

			// This capture is older than the last step, so it still names missing files.
			early := testkit.Must(p.sm.Capture())
			complete(p)
			p.must(early.Sync())
			early.Published()
			early.Release()
			unpublished := testkit.Must(p.sm.Capture())
			p.must(unpublished.Sync())
			unpublished.Release()
			if !p.hasList() {
				t.Fatal("the list is gone too early")
			}
			p.must(opens(blob, files).Close())

			old := p.fs.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
			blob, files = takeCheckpoint(t, p.sm)
			if p.hasList() {
				t.Error("the list stays")
			}
			p.must(opens(blob, files).Close())

			// The removal is not synced. If the list comes back, the next checkpoint removes it.
			p.must(p.sm.Close())
			p.fs = old
			p.open(blob, files)
			if takeCheckpoint(t, p.sm); p.sm.IsIncomplete() || p.hasList() {
				t.Error("the list that came back has an effect, or stays")
			}
		})
	}
}

// followed is a leader whose entries p applies, too. It compares the results, and brings p the prepared files.
type followed struct {
	*fakeReplica
	leader, p *tiered
}

func (m followed) Propose(data []byte, opt raftgroup.ProposeOptions, w raftgroup.Waiter) {
	m.fakeReplica.Propose(data, opt, waiterFunc(func(want raftgroup.Result, err error) {
		m.p.must(err)
		entry := []raftgroup.Entry{{Index: m.index, Term: m.term, Data: data}}
		got, err := m.p.sm.Apply(entry)
		if lacks := (*raftgroup.MissingFile)(nil); errors.As(err, &lacks) {
			f, dir := raftgroup.CaptureFile{Name: lacks.File.Name, Size: lacks.File.Size}, m.sm.preparedDir()
			testkit.Tree{f.Name: content(m.p.t, m.leader.fs, dir, f)}.Write(m.p.t, m.p.fs, dir)
			got, err = m.p.sm.Apply(entry)
		}
		if err != nil || told(got[0]) != told(want) {
			m.p.t.Fatalf("an entry of kind %d: %v, %v; the leader has %s", data[0], got, err, told(want))
		}
		w.Applied(m.index, m.term, want, nil)
	}))
}

// Rule V7: a replica without any sealed segment applies all entries like a complete one.
func TestApplyNeedsNoSealedSegment(t *testing.T) {
	for name, entries := range map[string]func(*tiered){
		"batches and markers": func(*tiered) {},
		"retention":           func(p *tiered) { p.Retain(time.Now(), Retention{Ms: -1, Bytes: p.Size() / 2}) },
		"all records go":      func(p *tiered) { p.Retain(time.Now(), Retention{Ms: 0, Bytes: -1}) },
		"settings and a seal": func(p *tiered) {
			p.must(errors.Join(p.SetConfig(background(), Config{SegmentBytes: 900}), p.Seal(background())))
		},
		"compaction": func(p *tiered) {
			if res := compact(p.t, p.Partition, CompactOptions{}); res.BytesAfter >= res.BytesBefore {
				p.t.Errorf("the pass has removed nothing: %+v", res)
			}
		},
		"tiering and back": func(p *tiered) { p.must(p.load(p.offload(3).remote()[0])) },
		"a mirror that jumps": func(p *tiered) {
			p.must(p.command(background(), KindMirror, mirrorChange{to: mirroring, end: AnyEnd}.encode()))
			jump := mirroredEntry(p.t, answer(p.HighWatermark(), 5000))
			p.must(p.command(background(), KindMirrored, jump[entryHeader:]))
		},
	} {
		t.Run(name, func(t *testing.T) {
			leader := newTiered(t, newMemStore()).fill(12)
			next := randomEntries(t, rand.New(rand.NewPCG(1, 2)))
			some := func() {
				for range 40 {
					if e := next(leader.HighWatermark()); Kind(e[0]) != KindLogStart {
						_ = leader.command(background(), Kind(e[0]), e[entryHeader:]) // a mirror refuses it
					}
				}
			}
			some()
			leader.must(leader.Seal(background()))
			p := newIncomplete(leader)
			leader.Partition = New(followed{leader.r, leader, p}, leader.sm)

			entries(leader)
			some()
			if !slices.Equal(p.Segments(), leader.Segments()) {
				t.Fatalf("the segments are\n%+v, and those of the leader\n%+v", p.Segments(), leader.Segments())
			}
			p.restart()
			p.backfill(leader)
			p.restart()
			takeCheckpoint(t, leader.sm)
			end := leader.HighWatermark()
			if p.answers(end) != leader.answers(end) || !slices.Equal(p.files(), leader.files()) {
				t.Errorf("it has %v, and the leader %v", p.files(), leader.files())
			}
			if names := testkit.Must(vfs.List(p.fs, ".")); p.hasList() || slices.Contains(names, "backfill") {
				t.Errorf("the replica has %v", names)
			}
		})
	}
}
