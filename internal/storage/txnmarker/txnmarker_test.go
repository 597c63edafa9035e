package txnmarker

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
)

var errCorrupt = errors.New("corrupt")

func TestNumbersAreOrdered(t *testing.T) {
	in := []Number{{}, {1, 5}, {1, 6}, {2, 1}, {3, 1}}
	for i, a := range in {
		for j, b := range in {
			if a.After(b) != (i > j) {
				t.Errorf("%v after %v: %v", a, b, a.After(b))
			}
		}
	}
}

func TestMarkersSurviveTheirEncoding(t *testing.T) {
	ms := []Marker{
		{TxnRef: TxnRef{3, Number{7, 1 << 40}}, ProducerID: 1 << 50, Epoch: 32767, Commit: true, Coordinator: 7},
		{TxnRef: TxnRef{0, Number{1, 1}}},
	}
	b := AppendMarkers(nil, ms)
	if want := 4 + 2*MarkerSize; len(b) != want {
		t.Errorf("%d bytes, want %d", len(b), want)
	}
	r := codec.NewReader(b, errCorrupt)
	if got := ReadMarkers(&r); r.End() != nil || !slices.Equal(got, ms) {
		t.Errorf("%+v, %v", got, r.End())
	}
}

func TestImpossibleTxnRefsAreRefused(t *testing.T) {
	for _, tk := range []TxnRef{{}, {0, Number{0, 1}}, {0, Number{1, 0}}, {-1, Number{1, 1}}} {
		r := codec.NewReader(tk.Append(nil), errCorrupt)
		Read(&r)
		if !errors.Is(r.End(), errCorrupt) {
			t.Errorf("%+v: %v", tk, r.End())
		}
	}
}

func FuzzReadMarkers(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(AppendMarkers(nil, []Marker{{
		TxnRef: TxnRef{3, Number{7, 9}}, ProducerID: 4, Epoch: 1, Commit: true,
		Coordinator: 7,
	}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		r := codec.NewReader(b, errCorrupt)
		ms := ReadMarkers(&r)
		if r.End() == nil && !bytes.Equal(AppendMarkers(nil, ms), b) {
			t.Errorf("%+v has another encoding than % x", ms, b)
		}
	})
}
