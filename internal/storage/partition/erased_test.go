package partition

import (
	"encoding/binary"
	"encoding/hex"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
)

// keptErasedState is a state of version 9, as release 0.11 writes it.
const keptErasedState = "09000000000000000000000000000000000000000000000001000000004000000000000000240c84" +
	"000000000005265c0080f10203040506070800000000000000000000000000000000"

func TestTokenIsPartOfTheState(t *testing.T) {
	const token = 0xf102030405060708
	fs := vfs.NewCrashableMem()
	sm := open(t, fs, "p", nil, nil)
	entry := encodeEntry(KindErased, 1, binary.BigEndian.AppendUint64(nil, token))
	testkit.Must(sm.Apply([]raftgroup.Entry{{Index: 1, Term: 1, Data: entry}}))
	if blob, _ := takeCheckpoint(t, sm); hex.EncodeToString(blob) != keptErasedState {
		t.Errorf("the state is %x", blob)
	}
	if st, err := ReadState(testkit.Must(hex.DecodeString(keptErasedState))); err != nil || st.Erased != token {
		t.Errorf("the kept state has the token %x: %v", st.Erased, err)
	}
}
