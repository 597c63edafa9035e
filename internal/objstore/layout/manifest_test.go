package layout

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
)

// sample is a small manifest with every field set.
func sample() *Manifest {
	file := func(name string, size int, extents ...Extent) File {
		return File{ManifestFile: *fileManifest(name, testkit.Noise(uint64(size), size)), Extents: extents}
	}
	return &Manifest{
		Info: Info{
			Cluster:        testCluster,
			RaftGroup:      7,
			Name:           "orders-0",
			Topic:          "orders",
			TopicID:        "0102",
			Key:            "0102-0",
			Partition:      3,
			Kind:           2,
			Index:          250,
			Term:           4,
			LeaderTerm:     5,
			Node:           2,
			CreatedAt:      time.UnixMilli(1700000000123).UTC(),
			LogStartOffset: 10,
			NextOffset:     240,
		},
		Objects: []Object{
			{Sum: sha256.Sum256([]byte("a")), Size: 900}, {Sum: sha256.Sum256([]byte("b")), Size: 16 << 20},
		},
		Files: []File{
			file("checkpoint", 300, Extent{0, 0, 300}),
			file("0.log", mib+5, Extent{0, 400, 500}, Extent{1, 0, mib - 495}),
			file("empty", 0),
		},
	}
}

const fixture = "testdata/manifest-v1.hex"

// TestPagedManifestFixture: version 2 stays readable, and is always written with the same bytes.
func TestPagedManifestFixture(t *testing.T) {
	m := sample()
	page := append(m.encodePage(m.Files[1:2]), make([]byte, saltBytes)...)
	head := m.extract(m.Info, []File{m.Files[0], m.Files[2]})
	head.Pages = []Page{{[2]Object{{Size: 1}, {sha256.Sum256(page), uint32(len(page))}}, 1}}
	kept := strings.Fields(string(testkit.Must(os.ReadFile("testdata/manifest-v2.hex"))))
	if got := []string{hex.EncodeToString(head.Append(nil)), hex.EncodeToString(page)}; !slices.Equal(got, kept) {
		t.Fatalf("the manifest and its page are written as\n%s", strings.Join(got, "\n"))
	}

	store := buckettest.NewMem()
	c := testkit.Must(New(store).Cluster(testCluster))
	testkit.NoErr(t, store.Put(t.Context(), c.ObjectName(m.RaftGroup, head.Pages[0].Copies[1].Sum), page))
	got := testkit.Must(c.withPages(t.Context(), testkit.Must(DecodeManifest(head.Append(nil)))))
	if !bytes.Equal(got.extract(got.Info, got.Files).Append(nil), m.Append(nil)) {
		t.Errorf("it is read as %+v", got)
	}
}

// TestManifestFixture: a manifest of version 1 stays readable, and version 1 is always written with the same bytes.
func TestManifestFixture(t *testing.T) {
	enc := sample().Append(nil)
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		testkit.NoErr(t, os.WriteFile(fixture, []byte(hex.EncodeToString(enc)+"\n"), 0o644))
	}
	text := testkit.Must(os.ReadFile(fixture))
	kept := testkit.Must(hex.DecodeString(strings.TrimSpace(string(text))))
	m, err := DecodeManifest(kept)
	testkit.NoErr(t, err)
	if want := testkit.Must(DecodeManifest(enc)); !reflect.DeepEqual(m, want) || !bytes.Equal(enc, kept) {
		t.Fatalf("kept %+v, now %+v", m.Info, want.Info)
	}
	if m.NextOffset != 240 || m.Files[1].Size != mib+5 || m.Bytes() != mib+305 || len(m.Files[2].Extents) != 0 {
		t.Fatalf("%+v", m)
	}
}

// resum corrects the SHA-256 at the end.
func resum(b []byte) []byte {
	n := len(b) - sha256.Size
	sum := sha256.Sum256(b[:n])
	return append(b[:n:n], sum[:]...)
}

func TestManifestRefuses(t *testing.T) {
	good := sample().Append(nil)
	patch := func(at int, b ...byte) []byte {
		out := bytes.Clone(good)
		copy(out[at:], b)
		return resum(out)
	}
	change := func(f func(*Manifest)) []byte {
		m := sample()
		f(m)
		return m.Append(nil)
	}
	for name, b := range map[string][]byte{
		"cut magic":          good[:5],
		"empty":              {},
		"wrong magic":        patch(0, 'x'),
		"version":            patch(8, 3),
		"version with pages": patch(8, 2),
		"cut header":         good[:60],
		"checksum":           append(bytes.Clone(good[:len(good)-1]), good[len(good)-1]^1),
		"padding":            patch(10, 1),
		"partition":          patch(72, 255, 255, 255, 255),
		"trailing byte":      resum(append(bytes.Clone(good), 1)),
		"empty object":       change(func(m *Manifest) { m.Objects[0].Size = 0 }),
		"large object":       change(func(m *Manifest) { m.Objects[0].Size = 64<<20 + 1 }),
		"no files":           change(func(m *Manifest) { m.Files = nil }),
		"no checkpoint":      change(func(m *Manifest) { m.Files = m.Files[1:] }),
		"duplicate file":     change(func(m *Manifest) { m.Files = append(m.Files, m.Files[2]) }),
		"second checkpoint":  change(func(m *Manifest) { m.Files[2].Name = "checkpoint" }),
		"path as name":       change(func(m *Manifest) { m.Files[1].Name = "../x" }),
		"short extents": change(func(m *Manifest) {
			m.Files[1].Extents[0].Len--
			m.Files[1].Extents[0].Off++
			m.Files[1].Size = mib + 5
			m.Files[1].Extents[1].Len -= 4
		}),
		"long extent":    change(func(m *Manifest) { m.Files[1].Extents[0].Len = 501 }),
		"unknown object": change(func(m *Manifest) { m.Files[1].Extents[1].Object = 2 }),
		"empty extent":   change(func(m *Manifest) { m.Files[1].Extents[1].Len = 0 }),
		"large file":     change(func(m *Manifest) { m.Files[1].Size = 1 << 40 }),
		"large offset":   change(func(m *Manifest) { m.Files[1].Extents[1].Off = 1<<32 - 1 }),
	} {
		_, err := DecodeManifest(b)
		testkit.GoldenErr(t, name, err)
		testkit.WantErr(t, err, ErrCorrupt)
	}
	for n := range len(good) - sha256.Size {
		_, err := DecodeManifest(resum(append(bytes.Clone(good[:n]), make([]byte, sha256.Size)...)))
		testkit.WantErr(t, err, ErrCorrupt)
	}
}

func FuzzDecodeManifest(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(sample().Append(nil))
	f.Add((&Manifest{Files: []File{{}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if len(b) >= sha256.Size { // the sum would hide everything behind it
			b = resum(b)
		}
		m, err := DecodeManifest(b)
		if err != nil {
			testkit.WantErr(t, err, ErrCorrupt)
			return
		}
		if enc := m.Append(nil); !bytes.Equal(enc, b) {
			t.Fatalf("%x became %x", b, enc)
		}
		for i := range m.Files {
			for c := range m.Files[i].Chunks() {
				_, want := m.Files[i].Range(c)
				got := 0
				for _, e := range m.Files[i].chunkExtents(c) {
					got += int(e.Len)
				}
				if got != want {
					t.Fatalf("chunk %d of file %d: extents of %d bytes, want %d", c, i, got, want)
				}
			}
		}
	})
}

func TestDump(t *testing.T) {
	fs := vfs.NewCrashableMem()
	testkit.NoErr(t, vfs.WriteFileSync(fs, "/m", sample().Append(nil)))
	testkit.NoErr(t, vfs.WriteFileSync(fs, "/x", []byte("chron")))
	for name, want := range map[string]bool{"/m": true, "/x": false} {
		if got := testkit.Must(IsManifest(fs, name)); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
	var out strings.Builder
	testkit.NoErr(t, Dump(fs, "/m", &out))
	testkit.Golden(t, "dump", out.String(),
		testkit.MaskValue(fmt.Sprint(sample().Objects[0].Sum), "<sum of the first object>"))
	err := Dump(fs, "/x", &out)
	testkit.WantErr(t, err, ErrCorrupt)
}

// TestNewerVersionIsReported: a manifest of a newer version is not only corruption.
func TestNewerVersionIsReported(t *testing.T) {
	_, err := DecodeManifest(append([]byte(manMagic), manPaged+1, 0, 0, 0, 0, 0, 0, 0))
	if !errors.Is(err, codec.ErrNewer) || !errors.Is(err, ErrCorrupt) {
		t.Error(err)
	}
}

// TestNamesFit: the longest name fits into a key of S3 with the longest prefix.
func TestNamesFit(t *testing.T) {
	c := &Cluster{id: identity.NewClusterID()}
	const most = 1<<64 - 1
	for _, name := range []string{
		c.ObjectName(most, Sum{}),
		c.GroupDir(most) + ManifestsDir + refName(most, most, make([]byte, refHashBytes)),
		(&Claim{Cluster: c, RaftGroup: most}).name(draftsDir, most),
	} {
		if key := strings.Repeat("p", bucket.MaxPrefixBytes) + "/" + name; len(key) > 1024 {
			t.Errorf("a key of %d bytes: %s", len(key), name)
		}
	}
}

func FuzzDecodeParent(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`{"cluster":"old","at":"2026-12-22T14:30:00Z","backup_at":"2026-12-22T14:29:00Z"}`))
	f.Add([]byte(`{"cluster":"../other"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if p, err := decodeParent(b); err == nil && !validCluster(p.Cluster) {
			t.Errorf("%+v", p)
		}
	})
}
