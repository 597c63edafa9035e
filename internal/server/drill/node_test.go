//go:build integration

package drill

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
)

func TestListenerAcceptsOnlyItsUser(t *testing.T) {
	for uid, want := range map[int]string{os.Geteuid(): "records", os.Geteuid() + 1: ""} {
		l, err := net.Listen("tcp4", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		served := make(chan struct{})
		go func() {
			defer close(served)
			if conn, err := (ownListener{l, uid}).Accept(); err == nil {
				_, _ = io.WriteString(conn, "records") // the client shows the result
				_ = conn.Close()
			}
		}()
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(conn)
		if err := errors.Join(err, conn.Close(), l.Close()); err != nil || string(got) != want {
			t.Errorf("the listener of user %d has sent %q, %v", uid, got, err)
		}
		<-served
	}
}

// The node's own end of a connection belongs to its user, too. It must not count for the client's.
func TestOwnerOnMacOS(t *testing.T) {
	if _, err := exec.LookPath("lsof"); err != nil {
		t.Skip("needs lsof")
	}
	l := testkit.Must(net.Listen("tcp4", "127.0.0.1:0"))
	defer func() { _ = l.Close() }()
	client := testkit.Must(net.Dial("tcp", l.Addr().String()))
	server := testkit.Must(l.Accept())
	defer func() { _ = server.Close() }()
	owns := func(uid int) bool { return ownListener{l, uid}.inOpenFiles(server.RemoteAddr(), server.LocalAddr()) }
	if !owns(os.Geteuid()) || owns(os.Geteuid()+1) {
		t.Error("the client does not belong to this user alone")
	}
	testkit.NoErr(t, client.Close())
	if owns(os.Geteuid()) {
		t.Error("the node's own socket counts")
	}
}

func TestTooLittleDisk(t *testing.T) {
	d := &Drill{Dir: t.TempDir(), opt: Options{Dir: "/place"}}
	err := d.checkRoom(1e18)
	if err == nil || !strings.Contains(err.Error(), "MB in /place") || !strings.Contains(hint.Of(err), "--dir") {
		t.Errorf("got %v", err)
	}
}
