package snapshot

import (
	"bytes"
	"encoding/binary"
	"testing"
	"testing/synctest"

	"chronik/internal/base/crc"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/checkpoint"
)

// These tests send the requests of a receiver of release 0.9.

func (r omitRequest) encode() []byte {
	return append(binary.BigEndian.AppendUint64([]byte{reqVersion}, r.pin), r.files...)
}

func TestCheckedChunkEndsWithItsChecksum(t *testing.T) {
	g := newOmitRig(t)
	req := request{pin: g.pin.ID, name: "1.log", offset: 5, length: 100}
	got := testkit.Must(g.server.Handle(t.Context(), MethodCheckedChunk, req.encode()))

	chunk := g.files["1.log"][5:105]
	if want := binary.BigEndian.AppendUint32(append([]byte{0}, chunk...), crc.Sum(chunk)); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

// A restarted receiver may get the same offer again, and need the files now. Then the leader must make a new one.
func TestPinEndsIfOmittedFilesAreNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newOmitRig(t)
		testkit.Must(g.server.Handle(t.Context(), MethodOmit, omitRequest{g.pin.ID, []byte{0b1010}}.encode()))
		g.opt.Plan = nil
		_, err := g.fetch()
		testkit.WantErr(t, err, ErrPinGone)
		if taken := g.taken(); g.server.Stats().Pins != 0 || taken != [2]int{} {
			t.Errorf("the pin stays, with %v shares", taken)
		}
	})
}

// A transfer that waits for a slot gets it as soon as another one has omitted its large files.
func TestOmitFreesTheSlotAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newOmitRig(t)
		var pins [3]uint64
		for i := range pins {
			pins[i] = testkit.Must(g.server.Pin(testGroup, testReplica, srcDir, sinkNode)).ID
			g.askForSlot(pins[i])
		}
		omit := func(pin uint64, files ...byte) status {
			return status(testkit.Must(g.server.Handle(t.Context(), MethodOmit, omitRequest{pin, files}.encode()))[0])
		}
		if omit(pins[0]) != statusError || omit(pins[0], 2, 0) != statusError || omit(1, 2) != statusGone {
			t.Error("a request with a wrong length or pin is accepted")
		}

		omit(pins[0], 0b1010)
		omit(pins[1], 0b1010)
		if taken := g.taken()[0]; taken != 2+shares {
			t.Errorf("%d shares are in use", taken)
		}
	})
}

func FuzzDecodeOmitRequest(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(omitRequest{pin: 1, files: []byte{6, 1}}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		r, err := decodeOmitRequest(b)
		if err != nil {
			testkit.WantErr(t, err, checkpoint.ErrCorrupt)
		} else if !bytes.Equal(r.encode(), b) {
			t.Fatalf("%x became %+v", b, r)
		}
	})
}
