package takeover

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// atTerminal runs a command of the mirror whose input is a terminal, at which the answer was typed.
func (m *mirror) atTerminal(answer, action string, args ...string) (string, error) {
	m.t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	testkit.NoErr(m.t, err)
	defer func() { _ = keyboard.Close() }()
	testkit.NoErr(m.t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	testkit.NoErr(m.t, err)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	testkit.NoErr(m.t, err)
	defer func() { _ = terminal.Close() }()
	_, err = keyboard.WriteString(answer + "\n")
	testkit.NoErr(m.t, err)
	args = append([]string{"mirror", action, m.name, "--bootstrap", m.bootstrap()}, args...)
	cmd := exec.CommandContext(m.t.Context(), harness.Binary(m.t), args...)
	cmd.Stdin = terminal
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// TestLongQuestions checks that the steps without a way back warn and ask at a terminal, and only there.
func TestLongQuestions(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	east := startChronik(t, harness.Options{Nodes: 1})
	for _, topic := range []string{"a", "b", "c", "d"} {
		east.create(topic, 1)
	}
	west := &mirror{startChronik(t, harness.Options{Nodes: 1}), "east"}
	west.run("create", "--from", east.bootstrap())
	west.await(api.MirrorStateMirroring)
	for line, warning := range map[string]string{
		"promote --all --close-source": "no way back", "failover a": "the source still answers",
		"delete": "not promoted", "recopy a": "delete the copies of a",
	} {
		words := strings.Fields(line)
		out, err := west.atTerminal("no", words[0], words[1:]...)
		before, after, _ := strings.Cut(out, "yes/no")
		if err == nil || !strings.Contains(before, warning) || !strings.Contains(after, "nothing was changed") {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	if out := west.run("promote", "--all", "--dry-run"); !strings.Contains(out, "would promote 4 topics") {
		t.Fatal(out)
	}
	west.await(api.MirrorStateMirroring, "a", "b", "c", "d")
	_, err := west.atTerminal("yes", "failover", "a")
	testkit.NoErr(t, err)
	_, err = west.atTerminal("no", "failover", "b", "--yes")
	testkit.NoErr(t, err)
	west.run("failover", "c")
	west.await(api.MirrorStateFailedOver, "a", "b", "c")
	west.run("delete")
}

// TestLongLateRecords checks that the printed command reads late records, whichever client file this cluster needs,
// and that a script gets the warning of them.
func TestLongLateRecords(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	east := startChronik(t, harness.Options{Nodes: 1})
	east.create("pay", 1)
	west := &mirror{startChronik(t, harness.Options{Nodes: 1}), "east"}
	west.run("create", "--from", east.bootstrap())
	west.await(api.MirrorStateMirroring)
	west.run("failover", "pay")
	testkit.NoErr(t, east.write("pay", "late-", 1))
	var command string
	eventually(t, "the late record is noticed", func() error {
		out, err := west.try("status", "pay")
		command = regexp.MustCompile(`chronik consume .*`).FindString(out)
		if command == "" {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	shell := newManual(t, func(string) bool { return false })
	shell.replace = strings.NewReplacer()
	shell.run("chronik mirror delete east --bootstrap "+west.bootstrap(), "only the source has the late records")
	shell.write("west.properties", "security.protocol=SSL\n")
	shell.run("CHRONIK_CLIENT=west.properties "+command, "late-0\n")
}
