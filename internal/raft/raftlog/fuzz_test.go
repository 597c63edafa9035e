package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"reflect"
	"slices"
	"testing"

	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

const fuzzEpoch = 0x1122334455667788

var be = binary.BigEndian

// allKinds has a frame of each kind with everything it can carry.
func allKinds() []frame {
	es := append(run(5, 7, 2, 3, 20), run(5, 9, 1, 4, 0)...)
	c := &Creation{Replica: 5, Group: 2, CreatedAt: 3, First: 1, FirstTerm: 1, Info: []byte("info")}
	in := &Install{Index: 6, Term: 3, Generation: 2, Info: []byte("conf")}
	hs := HardState{4, 5, 8}
	fs := []frame{
		{kind: kindAppend, flags: hasHardState, hs: hs, entries: es},
		{kind: kindAppend, flags: hasHardState, hs: hs},
		{kind: kindAppend, flags: hasHardState | hasInstall, hs: hs, install: in, entries: es},
		{kind: kindCreate, flags: hasCreation, creation: c},
		{kind: kindRemove},
		{kind: kindTrim, flags: hasBase, base: 6, baseTerm: 3},
		{
			kind: kindRelocate, flags: hasHardState | hasInstall | hasCreation | hasBase, hs: hs, install: in,
			creation: c, base: 6, baseTerm: 3, entries: es,
		},
		{kind: kindRelocate, flags: hasCorruption, corruption: "lost", first: 7, n: 3},
		{kind: kindNode, flags: hasBlob, blob: []byte("node")},
		{
			kind: kindAppend, flags: hasHardState | hasReferences, hs: hs, entries: es, stored: true,
			refs: []reference{{Place{Index: 8, File: "a/0.seg", At: 8192, From: 9, Size: 4096}, 4110, 77}},
		},
	}
	for i := range fs {
		f := &fs[i]
		f.lsn, f.durable = uint64(100+i), 99
		if f.kind != kindNode {
			f.replica, f.group = 5, 2
		}
		if n := len(f.entries); n > 0 {
			f.first, f.n, f.lastTerm = f.entries[0].Index, uint32(n), f.entries[n-1].Term
			for e, ref := range f.each {
				f.spans = addSpan(f.spans, 0, e, f.wholeBytes(e, ref))
			}
		}
		f.size = frameSize(f.bodyBytes())
	}
	return fs
}

func TestFrameRoundTrip(t *testing.T) {
	for i, f := range allKinds() {
		b := appendFrame(nil, &f, fuzzEpoch, nil)
		if int64(len(b)) != f.size || len(b)%frameAlign != 0 {
			t.Fatalf("frame %d: %d bytes, size says %d", i, len(b), f.size)
		}
		got, err := decodeFrame(b, fuzzEpoch, true)
		check(t, err)
		if len(got.entries) == 0 {
			got.entries = nil
		}
		for k := range got.entries {
			if got.entries[k].Data == nil {
				got.entries[k].Data = []byte{}
			}
		}
		if !reflect.DeepEqual(got, f) {
			t.Fatalf("frame %d:\n got %+v\nwant %+v", i, got, f)
		}
		if _, err := decodeFrame(b, fuzzEpoch+1, true); err == nil {
			t.Fatal("a frame of another epoch")
		}
		for n := range len(b) - int(f.size-frameHeaderBytes-f.bodyBytes()) {
			if _, err := decodeFrame(b[:n], fuzzEpoch, true); err == nil {
				t.Fatalf("frame %d cut to %d bytes", i, n)
			}
		}
	}
}

// resum makes the checksums right again, so that the fuzzer gets behind them.
func resum(b []byte) {
	if len(b) < frameHeaderBytes {
		return
	}
	body := int64(len(b)) - frameHeaderBytes
	if n := padded(b) - frameHeaderBytes; n < body {
		body = n
	}
	be.PutUint32(b, frameMagic)
	be.PutUint64(b[32:], fuzzEpoch)
	be.PutUint32(b[4:], uint32(body))
	be.PutUint32(b[72:], crc.Sum(b[:72]))
	be.PutUint32(b[76:], crc.Sum(slices.Concat(b[:76], b[80:80+body])))
}

func FuzzDecodeFrame(f *testing.F) {
	testkit.AddCorpus(f)
	for _, fr := range allKinds() {
		f.Add(appendFrame(nil, &fr, fuzzEpoch, nil), true)
		f.Add(appendFrame(nil, &fr, fuzzEpoch, nil), false)
	}
	f.Fuzz(func(t *testing.T, b []byte, honest bool) {
		defer testkit.Bound(t, len(b))()
		b = slices.Clone(b)
		if honest {
			resum(b)
		}
		fr, err := decodeFrame(b, fuzzEpoch, true)
		if err != nil {
			if !errors.Is(err, errFormat) {
				t.Fatal(err)
			}
			return
		}
		// Bytes that can be decoded are encoded to the same bytes again.
		again := appendFrame(nil, &fr, fuzzEpoch, nil)
		end := frameHeaderBytes + fr.bodyBytes()
		copy(again[10:12], b[10:12]) // reserved
		resum(again)
		resum(b)
		if !bytes.Equal(again[:end], b[:end]) {
			t.Fatalf("%x\nbecomes\n%x", b[:end], again[:end])
		}
		bare, err := decodeFrame(b, fuzzEpoch, false)
		if err != nil || !reflect.DeepEqual(bare.spans, fr.spans) {
			t.Fatal(err)
		}
	})
}

func FuzzDecodeFooter(f *testing.F) {
	testkit.AddCorpus(f)
	var w footer
	w.reset()
	end := int64(dataOffset)
	for _, fr := range allKinds() {
		w.add(&fr)
		end += fr.size
	}
	f.Add(w.buf, uint16(end))
	f.Add([]byte{}, uint16(dataOffset))
	f.Fuzz(func(t *testing.T, b []byte, end uint16) {
		defer testkit.Bound(t, len(b))()
		var w footer
		w.reset()
		read := false
		_, err := decodeFooter(b, 100, int64(end), func(fr *footFrame) error {
			if fr.off < dataOffset || fr.end() > int64(end) || fr.size < frameHeaderBytes {
				t.Fatalf("%+v", fr)
			}
			n := uint32(0)
			for _, s := range fr.spans {
				if s.first != fr.first+ident.Index(n) || s.n == 0 {
					t.Fatalf("%+v", fr)
				}
				n += s.n
			}
			if n != fr.n {
				t.Fatalf("%+v", fr)
			}
			read = read || fr.read
			w.add(&fr.frame)
			return nil
		})
		if err != nil && !errors.Is(err, errFormat) {
			t.Fatal(err)
		}
	})
}

func TestFooterRoundTrip(t *testing.T) {
	var w footer
	w.reset()
	frames := allKinds()
	off := int64(dataOffset)
	for i := range frames {
		frames[i].off = off
		off += frames[i].size
		w.add(&frames[i])
	}
	i := 0
	last, err := decodeFooter(w.buf, 100, off, func(got *footFrame) error {
		want := frames[i]
		i++
		samePlace := got.off == want.off && got.size == want.size && got.lsn == want.lsn
		if !samePlace || got.replica != want.replica || got.group != want.group {
			t.Fatalf("frame %d: %+v, want %+v", i, got, want)
		}
		if got.read != (want.kind != kindAppend || want.install != nil || want.refs != nil) {
			t.Fatalf("frame %d: read %v", i, got.read)
		}
		sameLog := got.hs == want.hs && got.first == want.first && got.n == want.n && got.lastTerm == want.lastTerm
		if !got.read && (!sameLog || !reflect.DeepEqual(got.spans, want.spans)) {
			t.Fatalf("frame %d: %+v, want %+v", i, got, want)
		}
		return nil
	})
	if err != nil || i != len(frames) || last != 100+uint64(i)-1 {
		t.Fatal(i, last, err)
	}
	for n := range w.buf { // cut anywhere: refused
		if _, err := decodeFooter(w.buf[:n], 100, off, func(*footFrame) error { return nil }); err == nil {
			t.Fatalf("footer cut to %d bytes", n)
		}
	}
}

// A scan rebuilds the footer from the frames that a recap describes.
func TestOutlinesGiveTheSameFooter(t *testing.T) {
	var written, rebuilt footer
	written.reset()
	rebuilt.reset()
	off := dataOffset + stripeLead(0)
	for _, f := range allKinds() {
		f.off, off = off, off+f.size
		written.add(&f)
	}

	outlines := 0
	testkit.Must(decodeFooter(written.buf, 100, stripeEnd(off), func(f *footFrame) error {
		if f.read && f.outline() != nil {
			outlines++
		}
		rebuilt.add(&f.frame)
		return nil
	}))
	if outlines != 2 || !reflect.DeepEqual(rebuilt.buf, written.buf) {
		t.Errorf("%d outlines, and the footer %x, want %x", outlines, rebuilt.buf, written.buf)
	}
}

// A file with any change opens or is refused. Opening never panics, and an opened log can be used.
func FuzzOpenFile(f *testing.F) {
	testkit.AddCorpus(f)
	for kind := range 4 {
		sealed, parity := kind&1 != 0, kind&2 != 0
		mem := vfs.NewCrashableMem()
		l := open(f, mem)
		if parity {
			l.UseParity()
		}
		settled(f, l)
		check(f, l.Create([]Creation{voter(5), voter(6)}))
		check(f, add(l, 5, HardState{2, 0, 1}, run(5, 2, 3, 2, 30+kind/2*2000)))
		check(f, add(l, 6, HardState{2, 0, 1}, run(6, 2, 3, 2, 30)))
		l.Trim(5, 3)
		check(f, appendWait(l,
			&Append{Replica: 6, HardState: HardState{3, 0, 50}, Install: &Install{Index: 50, Term: 3}}))
		if sealed {
			check(f, l.Close())
		}
		b := readWritten(f, mem, logPath(uint64(1+kind/2)))
		f.Add(b, uint16(0), uint64(0), uint16(len(b)))
		f.Add(b, uint16(dataOffset+200), uint64(1), uint16(len(b)))
		f.Add(b, uint16(sealOffset+10), uint64(1<<40), uint16(len(b)))
		f.Add(b, uint16(0), uint64(0), uint16(len(b)-90))
	}
	f.Fuzz(func(t *testing.T, b []byte, at uint16, flip uint64, length uint16) {
		defer testkit.Bound(t, len(b))()
		b = slices.Clone(b[:min(len(b), int(length))])
		if int(at)+8 <= len(b) {
			be.PutUint64(b[at:], be.Uint64(b[at:])^flip)
		}
		name := logPath(1)
		if h, err := decodeFileHeader(b); err == nil && h.number == 2 { // the first file has no parity
			name = logPath(2)
		}
		fs := disk(t, map[string][]byte{name: b})
		dumpErr := Dump(fs, name, io.Discard)
		l, err := Open(testOptions(fs))
		if err != nil {
			if !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrForeign) {
				t.Fatal(err)
			}
			return
		}
		if dumpErr != nil && !errors.Is(dumpErr, ErrCorrupt) {
			t.Fatal(dumpErr)
		}
		for _, c := range l.Creations() {
			v := l.Replica(c.Replica)
			if v == nil { // its creation is corrupt
				check(t, l.Remove(c.Replica))
				continue
			}
			if _, err := entries(v, 100); err != nil && !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			err := add(l, c.Replica, HardState{v.HardState().Term, 0, v.HardState().Commit},
				run(c.Replica, v.LastIndex()+1, 1, 9, 10))
			if err != nil && !errors.Is(err, ErrQuarantined) {
				t.Fatal(err)
			}
		}
		check(t, l.Close())
	})
}
