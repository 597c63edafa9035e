package losses

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"

	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func open(disk vfs.FS) *Notes { return Open(disk, "/", 1, slog.New(slog.DiscardHandler)) }

func afterPowerCut(disk *vfs.MemFS) *Notes { return open(disk.CrashClone(vfs.CrashCloneCfg{})) }

func wantNotes(t *testing.T, n *Notes, want ...Note) {
	t.Helper()
	if got := n.All(); len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
		t.Errorf("notes %+v, want %+v", got, want)
	}
}

func TestNotesSurviveAPowerCut(t *testing.T) {
	disk := vfs.NewCrashableMem()
	n, calls := open(disk), 0
	for _, group := range []string{"t-1", "t-0", "t-1"} {
		n.Add(UnsureMajority, group, func() {
			calls++
			wantNotes(t, afterPowerCut(disk), Note{Cause: UnsureMajority, Node: 1, Groups: []string{"t-0", "t-1"}})
		})
	}
	if testkit.NoErr(t, n.Store(t.Context())); calls != 3 {
		t.Errorf("%d calls", calls)
	}

	if accepted := testkit.Must(n.Accept()); len(accepted) != 1 || n.Keeper() != 0 {
		t.Errorf("accepted %+v, keeper %d", accepted, n.Keeper())
	}
	wantNotes(t, afterPowerCut(disk))
}

func TestNothingChangesWithoutItsWrite(t *testing.T) {
	disk := vfs.NewCrashableMem()
	n, isNoted := Open(disk, "/data", 1, slog.New(slog.DiscardHandler)), false
	n.Add(Diverged, "t-0", func() { isNoted = true })
	_, err := n.Accept()
	if err == nil || n.Store(t.Context()) == nil || isNoted || len(n.Problems()) != 1 {
		t.Fatalf("%v, noted: %v, %+v", err, isNoted, n.Problems())
	}

	testkit.NoErr(t, disk.MkdirAll("/data", 0o755))
	if testkit.NoErr(t, n.Store(t.Context())); !isNoted {
		t.Error("the second attempt has forgotten the waiter")
	}
}

func TestAcceptedForkStaysAway(t *testing.T) {
	disk := vfs.NewCrashableMem()
	n := open(disk)
	n.AddFork("a", 2, []string{"t-0"})
	testkit.NoErr(t, n.Store(t.Context()))
	testkit.Must(n.Accept())

	n = afterPowerCut(disk)
	n.AddFork("a", 2, []string{"t-0"})
	wantNotes(t, n)
	n.AddFork("b", 2, []string{"t-1"})
	wantNotes(t, n, Note{Cause: Fork, Node: 1, Restored: 2, Groups: []string{"t-1"}})
}

func TestKeeps(t *testing.T) {
	n, retries := open(vfs.NewCrashableMem()), 0
	n.Add(Diverged, "t-0", func() {})
	n.Add(UnsureMajority, "t-1", func() {})
	n.AddCopies([]Note{{Cause: Diverged, Node: 2, Groups: []string{"t-2"}}})
	testkit.NoErr(t, n.Store(t.Context()))
	for i, want := range []bool{true, true, true, false} {
		if got := n.Keeps(ident.ReplicaID(i), fmt.Sprint("t-", i), func() { retries++ }); got != want {
			t.Errorf("t-%d: %v", i, got)
		}
	}

	if testkit.Must(n.Accept()); retries != 3 || n.Keeps(0, "t-0", nil) {
		t.Errorf("%d retries", retries)
	}
}

func TestUnreadableFileIsANote(t *testing.T) {
	good := (&book{Proofs: []string{"a"}}).encode()
	for at := range good {
		disk, bad := vfs.NewCrashableMem(), append([]byte{}, good...)
		bad[at] ^= 2
		testkit.NoErr(t, vfs.WriteFileSync(disk, "/losses", bad))
		n := open(disk)
		wantNotes(t, n, Note{Cause: Unknown, Node: 1, More: true})
		if !n.Keeps(7, "any-0", nil) {
			t.Error("a replica may be destroyed")
		}
		testkit.Must(n.Accept())
		wantNotes(t, afterPowerCut(disk))
	}
}

func TestFileIsBounded(t *testing.T) {
	disk := vfs.NewCrashableMem()
	n, long := open(disk), strings.Repeat("x", 249)
	for i := range 2 * maxNames {
		n.Add(Diverged, fmt.Sprint(long, "-", i), func() {})
	}
	for i := range 2 * maxProofs {
		n.AddFork(fmt.Sprint(i), ident.NodeID(i+2), []string{"t-0"})
	}
	testkit.NoErr(t, n.Store(t.Context()))

	again := afterPowerCut(disk)
	wantNotes(t, again, n.All()...)
	if all := again.All(); len(all) != maxNotes+1 || len(all[0].Groups) != maxNames || !all[0].More {
		t.Errorf("%d notes, the first with %d groups", len(all), len(all[0].Groups))
	}
}

func TestFormat(t *testing.T) {
	const body = `{"notes":[{"cause":"fork","node":1,"restored":2,"groups":["t-0"],"more":true}],"proofs":["a"]}`
	file := append(binary.BigEndian.AppendUint32([]byte{1}, crc.Sum([]byte(body))), body...)
	if b := testkit.Must(decode(file)); string(b.encode()) != string(file) {
		t.Errorf("%q", b.encode())
	}
}

func TestTexts(t *testing.T) {
	groups := []string{"__meta", "a-0", "a-1", "a-2", "a-3", "b-0"}
	n := open(vfs.NewCrashableMem())
	n.AddCopies([]Note{
		{Cause: Fork, Node: 3, Restored: 2, Groups: groups[:2]},
		{Cause: Fork, Node: 1, Restored: 2, Groups: groups[1:3]},
		{Cause: Diverged, Node: 3, Groups: groups},
		{Cause: Differs, Node: 2, Groups: groups[5:]},
		{Cause: UnsureMajority, Node: 2, Groups: groups, More: true},
		{Cause: Unknown, Node: 2, More: true},
	})
	testkit.Golden(t, "texts", strings.Join(Texts(n.All()), "\n"))
	testkit.Golden(t, "in health", n.Problems()[1].Text)
}

func FuzzDecode(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`{"notes":[{"cause":"fork","node":1,"groups":["b","a"]}],"proofs":["a"]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		got, err := decode(append(binary.BigEndian.AppendUint32([]byte{fileVersion}, crc.Sum(b)), b...))
		if err != nil {
			return
		}
		if again, err := decode(got.encode()); err != nil || !reflect.DeepEqual(Texts(again.Notes), Texts(got.Notes)) {
			t.Fatalf("%s does not come back: %v", b, err)
		}
	})
}
