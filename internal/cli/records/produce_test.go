package records

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
)

func readAll(p *producing, in string, size int) (lines []string, err error) {
	r := bufio.NewReaderSize(strings.NewReader(in), size)
	for {
		line, err := p.readLine(r, int64(len(lines)+1))
		if line != nil {
			lines = append(lines, string(line))
		}
		if errors.Is(err, io.EOF) {
			return lines, nil
		}
		if err != nil {
			return lines, err
		}
	}
}

// TestLines checks that every line becomes a record, whether it is long or short, and that the last one needs no
// newline.
func TestLines(t *testing.T) {
	long := strings.Repeat("x", 1000)
	for _, c := range []struct {
		in   string
		want []string
	}{
		{"", nil},
		{"\n", []string{""}},
		{"a", []string{"a"}},
		{"a\n", []string{"a"}},
		{"a\n\nb", []string{"a", "", "b"}},
		{"a\r\nb\r\r\n\r\nc\r", []string{"a", "b\r", "", "c\r"}},
		{"a\nb\r\n", []string{"a", "b\r"}}, // the first line shows that CR is a part of the record
		{"\xff\r\n", []string{"\xff\r"}},   // not text
		{"\x00\r\n", []string{"\x00\r"}},
		{long + "\n" + long, []string{long, long}},
	} {
		got, err := readAll(&producing{limit: 1001}, c.in, 16)
		if err != nil || strings.Join(got, "|") != strings.Join(c.want, "|") || len(got) != len(c.want) {
			t.Errorf("%.20q: %d lines, %v; want %d", c.in, len(got), err, len(c.want))
		}
	}
	if got, err := readAll(&producing{limit: 100, binary: true}, "a\r\n", 16); err != nil ||
		strings.Join(got, "|") != "a\r" {
		t.Errorf("binary: %q, %v", got, err)
	}
	got, err := readAll(&producing{limit: 100, topic: "t"}, "a\n"+long, 16)
	if len(got) != 1 {
		t.Errorf("%d lines, %v", len(got), err)
	}
	testkit.GoldenErr(t, "a long line", err)
}

// TestInputWarnings checks the warnings about inputs that were probably meant differently.
func TestInputWarnings(t *testing.T) {
	for _, c := range []struct {
		lines, sep string
		warnings   int
	}{
		{"a;b", ";", 0},
		{"a,b|c,d", ";", 1},
		{"a;b|c,d|e;f", ";", 1},
		{"a;b||c,d|e;f", ";", 1},
		{"a|Z\xfcrich|\xfc", "", 1},
		{"\x00\xff\t\r|\x01\xff", "", 0},
		{"a\rb\rc", "", 1},
		{"a\r|b", "", 0},
	} {
		p := &producing{sep: []byte(c.sep)}
		for line := range strings.SplitSeq(c.lines, "|") {
			if _, err := p.record(p.sent.Add(1), []byte(line)); err != nil {
				t.Fatal(err)
			}
		}
		got := p.inputWarnings()
		if len(got) != c.warnings {
			t.Errorf("%q: %q", c.lines, got)
		}
		testkit.Golden(t, strconv.Quote(c.lines), strings.Join(got, "\n"))
	}
}

// TestReadEndless checks that input without a newline is refused after limit bytes, so that it does not fill the
// memory.
func TestReadEndless(t *testing.T) {
	p := &producing{limit: 1 << 20, topic: "t"}
	zeros := readerFunc(func(b []byte) (int, error) { clear(b); return len(b), nil })
	_, err := p.readLine(bufio.NewReader(zeros), 1)
	testkit.GoldenErr(t, "error", err)
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// TestReadStopped checks that an interrupt or a failure ends the command while it waits for input.
func TestReadStopped(t *testing.T) {
	silent, w := io.Pipe()
	defer func() { _ = w.Close() }()
	interrupt := make(chan struct{})
	close(interrupt)
	p := &producing{limit: 100, failed: make(chan struct{})}
	if err := p.produceLines(t.Context(), interrupt, silent); !errors.Is(err, ui.ErrInterrupted) {
		t.Errorf("%v", err)
	}
	p.fail(io.ErrUnexpectedEOF)
	p.fail(io.ErrNoProgress)
	if err := p.produceLines(t.Context(), nil, silent); err != nil ||
		!errors.Is(*p.failure.Load(), io.ErrUnexpectedEOF) {
		t.Errorf("%v, %v", err, *p.failure.Load())
	}
}

// TestSummary checks the format of the summary, which scripts parse.
func TestSummary(t *testing.T) {
	var b bytes.Buffer
	p := &producing{}
	p.acked.Store(3)
	p.bytes.Store(12)
	p.summary(&b)
	if s := b.String(); !strings.HasPrefix(s, "records=3 bytes=12 seconds=") ||
		!strings.HasSuffix(s, " p50=0.00ms p99=0.00ms\n") {
		t.Errorf("%q", s)
	}
}

// TestLimitSilence checks when the command gives up on records whose times are not those of their sending.
func TestLimitSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		p := &producing{topic: "t", failed: make(chan struct{})}
		defer p.limitSilence(cancel)()
		time.Sleep(time.Hour) // there is no input
		p.sent.Store(2)
		time.Sleep(deliveryTimeout - 2*time.Second)
		p.acked.Store(1)
		time.Sleep(deliveryTimeout - 2*time.Second)
		if ctx.Err() != nil || p.failure.Load() != nil {
			t.Error("it gives up too early")
		}
		time.Sleep(4 * time.Second)
		if ctx.Err() == nil || p.failure.Load() == nil {
			t.Error("it does not give up")
		}
	})
}

func TestSeparator(t *testing.T) {
	for text, want := range map[string]string{
		"": "", ";": ";", `\t`: "\t", `\x00`: "\x00", `\xff`: "\xff", `\\t`: `\t`, `\`: `\`, `\|`: `\|`,
	} {
		if got := string(separator(text)); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
