package segment

import (
	"bytes"
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/testkit"
)

// Any number of consumers at the end of a log check a new batch twice, and each read has the bytes of a private copy.
func TestConsumersShareACopy(t *testing.T) {
	defer bytepool.Poison()()
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection ends the sharing
	synctest.Test(t, func(t *testing.T) {
		l, batch := newFileLog(t, 1), build(t, 1, 1000, 1)
		mustAppend(t, l.Log, batch, 1)
		mustAppend(t, l.Log, batch, 1) // the index has no entry for offset 11
		want := func(what string, q Query, readers, checks int) {
			t.Helper()
			private := testkit.Must(l.Read(q))
			q.InFile, q.Check, l.checked = true, l.count, 0
			for range readers {
				b := testkit.Must(l.Read(q))
				if !bytes.Equal(b.Data, private.Data) || b.Next != private.Next {
					t.Errorf("%s: %d bytes up to %d, want %d up to %d", what, b.Len(), b.Next, private.Len(), private.Next)
				}
				b.Release()
			}
			if l.checked != checks {
				t.Errorf("%s: %d checks, want %d", what, l.checked, checks)
			}
		}

		newest := Query{From: 11, Limit: math.MaxInt64, MaxBytes: 1 << 20}
		want("many readers", newest, 50, 2)
		time.Sleep(sharedFor + 1)
		want("later", newest, 50, 1)
		mustAppend(t, l.Log, batch, 1)
		want("after an append", newest, 50, 2*2)
		want("with less room", Query{From: 11, Limit: math.MaxInt64, MaxBytes: len(batch)}, 3, 3)
		want("with a lower limit", Query{From: 11, Limit: 12, MaxBytes: 1 << 20}, 3, 2)
		want("from another offset", Query{From: 10, Limit: 12, MaxBytes: 1 << 20}, 3, 2*2)
	})
}

// A single consumer keeps its pooled buffer, and a shared copy is in memory only for its readers.
func TestSharedCopyIsNotKept(t *testing.T) {
	l := newFileLog(t, 1)
	first, second := testkit.Must(l.inFile(0, 1<<20)), testkit.Must(l.inFile(0, 1<<20))
	if first.Buffer == nil || second.Buffer != nil || cap(second.Data) != cap(first.Buffer) {
		t.Fatalf("buffers of %d and %d bytes, and %d shared", cap(first.Buffer), cap(second.Buffer), cap(second.Data))
	}
	shared := weak.Make(&second.Data[0])
	second.Release()
	runtime.GC()
	if shared.Value() != nil {
		t.Error("the log keeps the copy")
	}
}
