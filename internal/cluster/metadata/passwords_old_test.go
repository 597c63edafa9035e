package metadata

import (
	"bytes"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
)

func TestOldPasswords(t *testing.T) {
	m := cluster(t, 1)
	m.must(m.holdAt(feature.Latest))
	set := func(key byte, salt string, keepMs int64) error {
		v := verifier(32)
		v.StoredKey, v.Salt = bytes.Repeat([]byte{key}, 32), []byte(salt)
		return m.users(UserChange{Name: "ada", Set: map[string]Verifier{"SCRAM-SHA-256": v}, KeepOldMs: keepMs})
	}
	want := func(at int64, keys ...byte) {
		t.Helper()
		var got []byte
		for _, old := range m.img().Security().Users["ada"].OldPasswords(time.UnixMilli(at)) {
			got = append(got, old.Verifiers["SCRAM-SHA-256"].StoredKey[0])
		}
		if !bytes.Equal(got, keys) {
			t.Errorf("at %d, the old passwords are %v, want %v", at, got, keys)
		}
	}

	testkit.WantErr(t, set(1, "salt", 100), ErrUnknownUser)
	testkit.NoErr(t, set(1, "salt", 0))
	testkit.WantErr(t, set(2, "other", 100), ErrInvalidRequest)
	for _, key := range []byte{2, 2, 3, 4, 5} { // a client repeats a request whose answer is lost
		testkit.NoErr(t, set(key, "salt", 100*int64(key)))
	}
	testkit.WantErr(t, set(6, "salt", 100), ErrTooMany)
	testkit.NoErr(t, m.users(UserChange{Name: "ada", Superuser: new(true)}))
	want(204, 1, 2, 3, 4)
	want(205, 2, 3, 4)

	stored := testkit.Must(ReadImage(bytes.NewReader(encoded(t, m.img()))))
	if n := len(stored.Security().Users["ada"].Old); n != 4 {
		t.Errorf("a checkpoint has %d old passwords", n)
	}
	testkit.NoErr(t, set(5, "salt", 0))
	want(0)
}
