package user

import (
	"bufio"
	"io"
	"testing"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// typist types a password when it sees a question.
type typist struct{ keyboard io.Writer }

func (t typist) Write(b []byte) (_ int, err error) {
	if len(b) > 1 {
		_, err = io.WriteString(t.keyboard, "secret\n")
	}
	return len(b), err
}

func TestTerminalHidesOnlyThePassword(t *testing.T) {
	keyboard, input := harness.Terminal(t)
	if got, err := typePassword(t.Context(), input, typist{keyboard}); err != nil || string(got) != "secret\n" {
		t.Fatalf("got %q, %v", got, err)
	}
	testkit.Must(keyboard.WriteString("later\n"))
	if shown := testkit.Must(bufio.NewReader(keyboard).ReadString('\n')); shown != "later\r\n" {
		t.Errorf("the terminal shows %q", shown)
	}
}
