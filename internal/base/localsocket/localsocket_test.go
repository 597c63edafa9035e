package localsocket

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

func listen(t *testing.T, dataDir, name string) net.Listener {
	t.Helper()
	l, err := Listen(dataDir, name)
	testkit.NoErr(t, err)
	t.Cleanup(func() { _ = l.Close() }) // a test may have closed it
	return l
}

// wantReaches checks that a connection to the socket with this name arrives at l.
func wantReaches(t *testing.T, dataDir, name string, l net.Listener) {
	t.Helper()
	client, err := Dial(dataDir, name)(t.Context(), "tcp", "ignored")
	testkit.NoErr(t, err)
	testkit.Must(io.WriteString(client, name))
	testkit.NoErr(t, client.Close())

	testkit.NoErr(t, l.(*net.UnixListener).SetDeadline(time.Now().Add(10*time.Second))) // against a hang
	server, err := l.Accept()
	testkit.NoErr(t, err)
	got := testkit.Must(io.ReadAll(server))
	testkit.NoErr(t, server.Close())

	if string(got) != name {
		t.Errorf("%s has received %q", name, got)
	}
}

func TestEachNameHasItsOwnSocket(t *testing.T) {
	for name, below := range map[string]string{
		"a short path":                        "",
		"a path that is too long for sockets": strings.Repeat("d", 120),
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), below)
			kafka, control := listen(t, dir, Kafka), listen(t, dir, Control)
			wantReaches(t, dir, Kafka, kafka)
			wantReaches(t, dir, Control, control)
		})
	}
}

func TestTheSocketOfAnEndedProcessIsReplaced(t *testing.T) {
	dir := t.TempDir()
	testkit.NoErr(t, listen(t, dir, Control).Close())
	if _, err := Dial(dir, Control)(t.Context(), "", ""); err == nil {
		t.Fatal("a closed socket accepts a connection")
	}

	wantReaches(t, dir, Control, listen(t, dir, Control))
}

func TestDialInADirectoryWithoutANode(t *testing.T) {
	_, err := Dial(t.TempDir(), Kafka)(t.Context(), "", "")
	testkit.WantErr(t, err, os.ErrNotExist)
}
