package snapshot

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/checkpoint"
)

func TestManifestSizes(t *testing.T) {
	m := Manifest{Files: []ManifestFile{{Size: 300}, {Size: 0}, {Size: ChunkBytes}, {Size: 2*ChunkBytes + 1}}}
	if m.Bytes() != 300+3*ChunkBytes+1 || m.Files[3].Chunks() != 3 {
		t.Fatalf("%d bytes, %d chunks", m.Bytes(), m.Files[3].Chunks())
	}
	if off, n := m.Files[3].Range(2); off != 2*ChunkBytes || n != 1 {
		t.Fatalf("last chunk at %d, %d bytes", off, n)
	}
}

func TestOfferRoundTrip(t *testing.T) {
	o := Offer{Group: 1, Index: 2, Term: 3, Bytes: 4, Files: 5, Node: 1, Pin: 1 << 63, Peers: []ident.NodeID{2, 4}}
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
		{Node: 1},
		{Node: 0, Pin: 1},
		{Node: -1, Pin: 1},
		{Node: 1, Pin: 1, Peers: []ident.NodeID{0}},
		{Node: 1, Pin: 1, Bytes: -1},
		{Node: 1, Pin: 1, Files: checkpoint.MaxFiles + 2},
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

func FuzzDecodeProtocol(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(request{pin: 1, offset: 2, length: 3, name: "a"}.encode())
	f.Add(Offer{Group: 1, Node: 1, Pin: 2, Peers: []ident.NodeID{3}}.Append(nil))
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
	})
}

// TestNewerVersionIsReported: a request or offer of a newer version is not only corruption.
func TestNewerVersionIsReported(t *testing.T) {
	offer := Offer{}.Append(nil)
	offer[0]++
	var r request
	req := r.encode()
	req[0]++
	for name, decode := range map[string]func() error{
		"request": func() error { _, err := decodeRequest(req); return err },
		"offer":   func() error { _, err := DecodeOffer(offer); return err },
	} {
		if err := decode(); !errors.Is(err, codec.ErrNewer) || !errors.Is(err, checkpoint.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
