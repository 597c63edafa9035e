package layout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
)

var withPages = WriteOptions{Pages: func() bool { return true }, PageBytes: 1000}

// pagedRig has a backup of 200 files.
func pagedRig(t *testing.T) *rig {
	r := newRig(t)
	r.cl = testkit.Must(r.c.Claim(t.Context(), testGroup, 5, 1, withPages))
	r.addFiles(200)
	r.put(10)
	return r
}

func (r *rig) addFiles(n int) {
	for range n {
		r.append(fmt.Sprintf("%04d.log", len(r.files)), testkit.Noise(uint64(len(r.files)), 100))
	}
}

func (r *rig) restores() *Manifest {
	r.t.Helper()
	m, fs, _ := r.fetch()
	r.check(fs, "/d/g1")
	testkit.NoErr(r.t, r.c.Check(r.t.Context(), m))
	return m
}

func TestLaterBackupsReferToPages(t *testing.T) {
	r := pagedRig(t)
	whole := int64(len(r.restores().Append(nil)))
	for round := range ident.Index(30) {
		if round == 10 {
			r.cl = testkit.Must(r.c.Claim(t.Context(), testGroup, 6, 1, withPages))
		}
		r.names = r.names[1:] // retention
		r.addFiles(1)
		puts := r.b.Calls(buckettest.OpPut)
		up := r.put(20 + round)
		puts = r.b.Calls(buckettest.OpPut) - puts
		if up.Ref.ManifestBytes > whole/3 || puts > 4 {
			t.Fatalf("round %d: %d objects, %d bytes of %d", round, puts, up.Ref.ManifestBytes, whole)
		}

		m, own := r.restores(), r.cl.Newest().Manifest
		if len(m.Objects) != len(own.Objects) || len(LostObjects(own, sizesOf(m))) > 0 {
			t.Fatalf("round %d: the reader finds %d objects, the writer %d", round, len(m.Objects), len(own.Objects))
		}
	}
}

func sizesOf(m *Manifest) map[Sum]int64 {
	sizes := map[Sum]int64{}
	for _, o := range m.Objects {
		sizes[o.Sum] = int64(o.Size)
	}
	return sizes
}

func TestManifestHasNoPagesForOlderNodes(t *testing.T) {
	r := pagedRig(t)
	r.cl = testkit.Must(r.c.Claim(t.Context(), testGroup, 6, 1, WriteOptions{PageBytes: 1000}))
	if stored := r.b.Bytes(r.put(20).Ref.Object); stored[len(manMagic)] != manPlain {
		t.Errorf("version %d", stored[len(manMagic)])
	}
	r.restores()
}

func TestBadPageIsReplaced(t *testing.T) {
	for name, harm := range map[string]func(b *buckettest.Mem, name string){
		"lost":    (*buckettest.Mem).Lose,
		"flipped": func(b *buckettest.Mem, name string) { b.Flip(name, 200) },
		"cut":     func(b *buckettest.Mem, name string) { b.Cut(name, 5) },
	} {
		t.Run(name, func(t *testing.T) {
			r := pagedRig(t)
			head := testkit.Must(DecodeManifest(r.b.Bytes(r.cl.Base().Object)))
			copies := head.Pages[2].Copies
			harm(r.b, r.c.ObjectName(testGroup, copies[0].Sum))
			m := testkit.Must(r.c.Manifest(t.Context(), r.cl.Base()))
			m.Kind = ident.KindMetadata // its files are no segments
			found := testkit.Must(NewVerifier(r.c).Verify(t.Context(), m))
			if !found.Unverified[copies[0].Sum] || found.Unverified[copies[1].Sum] {
				t.Errorf("with one bad copy: %+v", found)
			}
			testkit.NoErr(t, r.cl.Refresh(t.Context()))
			r.cl.Avoid(map[Sum]bool{copies[0].Sum: true})
			if up := r.put(15); up.BytesSent > r.checkpointBytes() || sizesOf(r.restores())[copies[0].Sum] != 0 {
				t.Errorf("the repair: %+v", up)
			}

			var page string
			for _, o := range head.Pages[3].Copies {
				page = r.c.ObjectName(testGroup, o.Sum)
				harm(r.b, page)
			}
			_, err := r.c.Manifest(t.Context(), r.cl.Base())
			if !IsCorruption(err) || !strings.Contains(err.Error(), page) {
				t.Errorf("with two bad copies: %v", err)
			}
			if topics := testkit.Must(r.c.Topics(t.Context())); len(topics) != 1 {
				t.Errorf("the topics are %+v", topics)
			}
			testkit.NoErr(t, r.cl.Refresh(t.Context()))
			r.put(20)
			r.restores()
		})
	}
}

func TestPagesMustFitTheirManifest(t *testing.T) {
	r := pagedRig(t)
	for name, change := range map[string]func(m *Manifest){
		"before the checkpoint": func(m *Manifest) { m.Pages = []Page{{m.Pages[0].Copies, 0}} },
		"behind the files":      func(m *Manifest) { m.Pages[len(m.Pages)-1].At += 100 },
		"twice":                 func(m *Manifest) { m.Pages[1].Copies = m.Pages[0].Copies },
		"out of order":          func(m *Manifest) { slices.Reverse(m.Pages) },
		"an object of data":     func(m *Manifest) { m.Pages[0].Copies = [2]Object{m.Objects[0], m.Objects[0]} },
	} {
		head := testkit.Must(DecodeManifest(r.b.Bytes(r.cl.Base().Object)))
		change(head)
		if _, err := r.c.withPages(t.Context(), head); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// slowFor reads a MiB in a second. Its capture ends after some reads.
type slowFor struct {
	*node
	reads  int
	before func(read int)
}

func (s *slowFor) ReadPinned(ctx context.Context, file string, b []byte, off int64) error {
	s.reads--
	if s.reads < 0 {
		return ErrReleased
	}
	time.Sleep(time.Second)
	s.before(s.reads)
	return s.node.ReadPinned(ctx, file, b, off)
}

// The former leader stores its draft when its successor is uploading already.
func TestLateDraftIsContinued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const chunks, byFormer = 20, 12
		opt := WriteOptions{ObjectBytes: mib, Pages: withPages.Pages, PageBytes: 100}
		r := newRig(t)
		for range chunks / 2 {
			r.append(fmt.Sprintf("%04d.log", len(r.files)), testkit.Noise(uint64(len(r.files)), 2*mib))
		}
		r.checkpoint(10)
		former := testkit.Must(r.c.Claim(t.Context(), testGroup, 5, 1, opt))
		r.cl = testkit.Must(r.c.Claim(t.Context(), testGroup, 6, 2, opt))

		first, err := r.uploadFrom(t.Context(), r.cl, &slowFor{r.node, chunks, func(left int) {
			if left == chunks-3 {
				_, _ = r.uploadFrom(t.Context(), former, &slowFor{r.node, byFormer, func(int) {}})
			}
		}})
		if !errors.Is(err, ErrReleased) {
			t.Fatalf("the first upload goes on: %v", err)
		}
		if sent := first.BytesSent + r.put(11).BytesSent; sent > (chunks-byFormer+4)*mib {
			t.Errorf("the successor has sent %d bytes", sent)
		}
		r.restores()
	})
}
