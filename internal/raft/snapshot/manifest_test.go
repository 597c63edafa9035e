package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"reflect"
	"strings"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/checkpoint"
)

func manifestOf(files ...ManifestFile) *Manifest { return &Manifest{Files: files} }

func mfile(name string, size int64) ManifestFile {
	f := ManifestFile{Name: name, Size: size}
	for i := range chunkCount(size) {
		sum := sha256.Sum256([]byte{byte(i)})
		f.Hashes = append(f.Hashes, sum[:]...)
	}
	return f
}

func TestManifestRoundTrip(t *testing.T) {
	m := manifestOf(mfile(checkpoint.FileName, 300), mfile("a", 0), mfile("b", ChunkBytes), mfile("c", 2*ChunkBytes+1))
	enc := m.Append(nil)
	got := testkit.Must(DecodeManifest(enc))
	for i := range got.Files {
		if len(got.Files[i].Hashes) == 0 {
			got.Files[i].Hashes = nil
		}
	}
	if !reflect.DeepEqual(got, m) {
		t.Fatalf("got %+v", got)
	}
	if got.Bytes() != 300+3*ChunkBytes+1 || got.Files[3].Chunks() != 3 {
		t.Fatalf("%d bytes, %d chunks", got.Bytes(), got.Files[3].Chunks())
	}
	if off, n := got.Files[3].Range(2); off != 2*ChunkBytes || n != 1 {
		t.Fatalf("last chunk at %d, %d bytes", off, n)
	}
	if want := manifestBytes([]checkpoint.DataFile{
		{Name: checkpoint.FileName, Size: 300},
		{Name: "a", Size: 0},
		{Name: "b", Size: ChunkBytes},
		{Name: "c", Size: 2*ChunkBytes + 1},
	}); want != int64(len(enc)) {
		t.Fatalf("%d bytes, foretold %d", len(enc), want)
	}
	for i := range enc {
		if _, err := DecodeManifest(enc[:i]); !errors.Is(err, checkpoint.ErrCorrupt) {
			t.Fatalf("cut at %d: %v", i, err)
		}
	}
}

func TestManifestHostile(t *testing.T) {
	be := binary.BigEndian
	raw := func(count uint32, body ...[]byte) []byte {
		b := append([]byte(manMagic), manVersion, 0, 0, 0)
		return append(be.AppendUint32(b, count), bytes.Join(body, nil)...)
	}
	file := func(name string, size uint64, hashes int) []byte {
		b := checkpoint.AppendName(nil, name)
		b = be.AppendUint64(b, size)
		return append(b, make([]byte, hashes)...)
	}
	ck := file(checkpoint.FileName, 10, 32)
	for name, b := range map[string][]byte{
		"empty":                  nil,
		"magic":                  []byte("chronmanx"),
		"version":                append([]byte(manMagic), 2, 0, 0, 0, 0, 0, 0, 1),
		"no file":                raw(0),
		"count without bytes":    raw(1<<32 - 1),
		"count above limit":      raw(checkpoint.MaxFiles+2, make([]byte, 20*checkpoint.MaxFiles)),
		"escaping name":          raw(2, ck, file("../../etc/passwd", 1, 32)),
		"absolute name":          raw(2, ck, file("/etc/passwd", 1, 32)),
		"dots":                   raw(2, ck, file("..", 1, 32)),
		"empty name":             raw(2, ck, file("", 1, 32)),
		"reserved name":          raw(2, ck, file("a.part", 1, 32)),
		"two checkpoints":        raw(2, ck, ck),
		"same name twice":        raw(3, ck, file("a", 0, 0), file("a", 0, 0)),
		"checkpoint not first":   raw(2, file("a", 0, 0), ck),
		"size 2^62":              raw(2, ck, file("a", 1<<62, 32)),
		"size 2^63":              raw(2, ck, file("a", 1<<63, 32)),
		"size 2^50, no hashes":   raw(2, ck, file("a", 1<<50, 32)),
		"one hash too few":       raw(2, ck, file("a", 2*ChunkBytes, 32)),
		"one hash too many":      raw(2, ck, file("a", 1, 64)),
		"trailing":               append(raw(1, ck), 1),
		"larger than a manifest": make([]byte, MaxManifestBytes+1),
	} {
		if m, err := DecodeManifest(b); !errors.Is(err, checkpoint.ErrCorrupt) &&
			!errors.Is(err, checkpoint.ErrTooLarge) {
			t.Errorf("%s: %+v, %v", name, m, err)
		} else if !strings.Contains(err.Error(), "manifest") {
			t.Errorf("%s: %v does not say where", name, err)
		}
	}
}

func TestOfferRoundTrip(t *testing.T) {
	o := Offer{Group: 1, Index: 2, Term: 3, Bytes: 4, Files: 5, Sources: []OfferSource{{1, 1 << 63}, {2, 7}}}
	enc := o.Append(nil)
	if got := testkit.Must(DecodeOffer(enc)); !reflect.DeepEqual(got, o) {
		t.Fatalf("got %+v", got)
	}
	for i := range enc {
		if _, err := DecodeOffer(enc[:i]); !errors.Is(err, checkpoint.ErrCorrupt) {
			t.Fatalf("cut at %d: %v", i, err)
		}
	}
	for _, bad := range []Offer{
		{Sources: nil},
		{Sources: []OfferSource{{0, 1}}},
		{Sources: []OfferSource{{-1, 1}}},
		{Bytes: -1, Sources: o.Sources},
		{Files: checkpoint.MaxFiles + 2, Sources: o.Sources},
	} {
		if _, err := DecodeOffer(bad.Append(nil)); !errors.Is(err, checkpoint.ErrCorrupt) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
}

func TestRequestRoundTrip(t *testing.T) {
	for _, r := range []request{
		{}, {pin: 1<<64 - 1, offset: 1 << 40, length: ChunkBytes, name: "a.log"}, {pin: 1, offset: 5},
	} {
		if got := testkit.Must(decodeRequest(r.encode())); got != r {
			t.Fatalf("%+v became %+v", r, got)
		}
	}
	for name, r := range map[string]request{
		"length": {length: ChunkBytes + 1}, "offset": {offset: -1}, "name": {name: "../x"}, "reserved": {name: "x.tmp"},
	} {
		if _, err := decodeRequest(r.encode()); !errors.Is(err, checkpoint.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzDecodeManifest(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(manifestOf(mfile(checkpoint.FileName, 300), mfile("b", ChunkBytes+1)).Append(nil))
	f.Add(manifestOf(mfile(checkpoint.FileName, 0)).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		m, err := DecodeManifest(b)
		if err != nil {
			return
		}
		enc := m.Append(nil)
		b[9], b[10], b[11] = 0, 0, 0 // padding is not kept
		if !bytes.Equal(enc, b) {
			t.Fatalf("%x became %x", b, enc)
		}
	})
}

func FuzzDecodeProtocol(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(request{pin: 1, offset: 2, length: 3, name: "a"}.encode())
	f.Add(Offer{Group: 1, Sources: []OfferSource{{1, 2}}}.Append(nil))
	f.Add(manifestPage{total: 5, data: []byte("hello")}.encode()[1:])
	file := SmallFile{DataFile: checkpoint.DataFile{Name: "a", Size: 9}, Data: []byte("end")}
	f.Add((&Batch{From: 1, Snapshots: []Small{{Checkpoint: []byte("c"), Files: []SmallFile{file}}}}).encode(true))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if batch, err := decodeBatch(b); err == nil && !bytes.Equal(batch.encode(true), b) {
			t.Fatalf("batch %x", b)
		}
		if r, err := decodeRequest(b); err == nil && !bytes.Equal(r.encode(), b) {
			t.Fatalf("request %x", b)
		}
		if o, err := DecodeOffer(b); err == nil && !bytes.Equal(o.Append(nil), b) {
			t.Fatalf("offer %x", b)
		}
		if p, err := decodeManifestPage(b); err == nil &&
			(p.total < 0 || p.total > MaxManifestBytes || !bytes.Equal(p.encode()[1:], b)) {
			t.Fatalf("page %x", b)
		}
	})
}

// TestNewerVersionIsReported: a manifest, request or offer of a newer version is not only corruption.
func TestNewerVersionIsReported(t *testing.T) {
	offer := Offer{}.Append(nil)
	offer[0]++
	var r request
	req := r.encode()
	req[0]++
	for name, decode := range map[string]func() error{
		"manifest": func() error {
			_, err := DecodeManifest(append([]byte(manMagic), manVersion+1, 0, 0, 0, 0, 0, 0, 0))
			return err
		},
		"request": func() error { _, err := decodeRequest(req); return err },
		"offer":   func() error { _, err := DecodeOffer(offer); return err },
	} {
		if err := decode(); !errors.Is(err, codec.ErrNewer) || !errors.Is(err, checkpoint.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
