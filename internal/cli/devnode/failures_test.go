//go:build integration

package devnode

import (
	"bytes"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func TestFailuresKeepTheirOrder(t *testing.T) {
	f := FailuresOf(t.TempDir())
	testkit.Must(f.Add(Span{"Produce", 1, 10}, kerr.RequestTimedOut))
	testkit.Must(f.Add(Span{"Fetch", 11, 1}, kerr.CorruptMessage))
	for range 9 {
		_ = f.take("Produce")
	}
	if waiting := testkit.Must(f.Add(Span{"Produce", 12, 1}, kerr.UnknownServerError)); waiting != 2 {
		t.Errorf("%d errors wait", waiting)
	}
	for _, want := range []*kerr.Error{kerr.RequestTimedOut, kerr.UnknownServerError, nil} {
		if got := f.take("Produce"); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}

	_, err := f.Add(Span{"Fetch", 13, MaxFailures}, kerr.CorruptMessage)
	testkit.WantErr(t, err, api.ErrRefused)
	testkit.NoErr(t, f.Clear())
	if got := f.take("Fetch"); got != nil {
		t.Errorf("%v is left", got)
	}
}

func TestEachFailureIsTakenOnce(t *testing.T) {
	dir := t.TempDir()
	testkit.Must(FailuresOf(dir).Add(Span{"Produce", 1, 200}, kerr.RequestTimedOut))
	var taken atomic.Int32
	var nodes sync.WaitGroup
	for range 8 {
		nodes.Go(func() {
			for FailuresOf(dir).take("Produce") != nil {
				taken.Add(1)
			}
		})
	}
	nodes.Wait()
	if taken.Load() != 200 {
		t.Errorf("%d requests have failed", taken.Load())
	}
}

func FuzzFailureName(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte("000000012_-1"))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if _, code := parseFailure(string(b)); code != nil && !bytes.Contains(b, []byte("_")) {
			t.Errorf("%q is taken for %v", b, code)
		}
	})
}
