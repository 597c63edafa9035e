package transport

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/testkit"
)

// readerOfMessage reads the frames of a message.
func readerOfMessage(m *message) *frameReader {
	m.flush()
	return newFrameReader(bytes.NewReader(bytes.Join(m.bufs, nil)))
}

// Frames are read as they were packed, also if they were given in pieces.
func TestPack(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		var (
			m    message
			want []string
		)
		piece := rapid.OneOf(rapid.SliceOfN(rapid.Byte(), 0, 64), rapid.Map(rapid.IntRange(0, 3*copyBelow),
			func(n int) []byte { return bytes.Repeat([]byte{byte(n)}, n) }),
			rapid.Map(rapid.IntRange(chunkBytes-8, chunkBytes+8),
				func(n int) []byte { return bytes.Repeat([]byte{byte(n), 7}, n)[:n] }))
		for range rapid.IntRange(1, 60).Draw(r, "frames") {
			bufs := rapid.SliceOfN(piece, 0, 4).Draw(r, "bufs")
			all := bytes.Join(bufs, nil)
			m.frame(len(all), bufs)
			want = append(want, string(all))
		}
		in := readerOfMessage(&m)
		if size := len(bytes.Join(m.bufs, nil)); size != m.size || m.frames != len(want) {
			r.Fatalf("%d frames of %d bytes, counted %d of %d", len(want), size, m.frames, m.size)
		}
		for i := range want {
			if got, err := in.next(); err != nil || string(got) != want[i] {
				r.Fatalf("frame %d differs: %v", i, err)
			}
		}
		if _, err := in.next(); !errors.Is(err, io.EOF) {
			r.Fatalf("after the last frame: %v", err)
		}
		m.free()
	})
}

func FuzzPreamble(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(preamble{version: protocolVersion, class: Append, from: 1, to: 2, hello: []byte("hi")}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		p, err := decodePreamble(b)
		if err == nil && !bytes.Equal(p.encode(), b) {
			t.Fatalf("%x decodes to %+v and back to something else", b, p)
		}
	})
}

func FuzzSplitCall(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(append([]byte{255}, make([]byte, 255)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		method, req, ok := splitCall(b)
		if ok && 1+len(method)+len(req) != len(b) {
			t.Fatalf("%x: method %q and %d bytes", b, method, len(req))
		}
	})
}

func TestOutboxBounds(t *testing.T) {
	o := newOutbox(100)
	frame := [][]byte{make([]byte, 26)} // 30 with its header
	if o.push(frame) {
		t.Fatal("a closed box took a frame")
	}
	o.setOpen(true)
	for i := range 3 {
		if !o.push(frame) {
			t.Fatalf("frame %d dropped below the limit", i)
		}
	}
	if o.push(frame) {
		t.Fatal("the box took more than its limit")
	}
	ticket := o.attach()
	if m := o.pop(ticket); m.frames != 3 || m.size != 90 {
		t.Fatalf("popped %d frames of %d bytes", m.frames, m.size)
	}
	if o.push(frame) {
		t.Fatal("what is on its way no longer counts")
	}
	popped := make(chan int)
	go func() {
		popped <- o.pop(ticket).frames
	}()
	for !o.push(frame) { // until the next pop confirms that the first message was written
	}
	if n := <-popped; n != 1 {
		t.Fatalf("popped %d frames, want 1", n)
	}
	o.setOpen(false)
	o.setOpen(true)
	if o.queued() != 0 {
		t.Fatalf("%d bytes left in a box that was closed", o.queued())
	}
	if big := make([]byte, 1000); !o.push([][]byte{big}) {
		t.Fatal("an empty box must take any frame")
	}
	if o.push([][]byte{make([]byte, MaxFrame+1)}) {
		t.Fatal("a frame above MaxFrame was taken")
	}
}

// The next stream pops the frames that the previous one has left. The old stream gets none.
func TestOutboxTickets(t *testing.T) {
	o := newOutbox(1 << 20)
	o.setOpen(true)
	old := o.attach()
	waiting := make(chan bool)
	go func() {
		waiting <- o.pop(old) != nil
	}()
	fresh := o.attach()
	if <-waiting {
		t.Fatal("the old ticket popped")
	}
	o.push([][]byte{[]byte("x")})
	if o.pop(old) != nil {
		t.Fatal("the old ticket popped")
	}
	o.detach(old)
	if got, err := readerOfMessage(o.pop(fresh)).next(); err != nil || string(got) != "x" {
		t.Fatalf("popped %q, %v", got, err)
	}
	o.detach(fresh)
	if o.pop(fresh) != nil {
		t.Fatal("a detached ticket popped")
	}
}

// Small frames share a message up to packBytes. A large one is sent alone.
func TestOutboxPacks(t *testing.T) {
	o := newOutbox(8 << 20)
	o.setOpen(true)
	for _, n := range []int{10, 20, packBytes + 5, 30, packBytes / 2, packBytes / 2, 40} {
		o.push([][]byte{make([]byte, n)})
	}
	var got []int
	ticket := o.attach()
	for range 4 {
		got = append(got, o.pop(ticket).frames)
	}
	if fmt.Sprint(got) != "[2 1 2 2]" {
		t.Fatalf("frames of the messages: %v", got)
	}
}

func TestPreambleVersion(t *testing.T) {
	b := preamble{version: protocolVersion, from: 1, to: 2}.encode()
	b[4]++
	_, err := decodePreamble(b)
	testkit.GoldenErr(t, "error", err)
}

// queued returns the bytes in the box.
func (o *outbox) queued() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.bytes
}
