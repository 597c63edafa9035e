package nodelog

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestSums: each line is written or counted, also at the stop. Other kinds pass meanwhile.
func TestSums(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		h := NewSummarizer(slog.NewTextHandler(&out, nil), slog.DiscardHandler)
		log := slog.New(h).With("node", 1)
		storm := func(lines int) {
			for i := range lines {
				nodes := []int{i}
				log.With("replica", i).Info(fmt.Sprint("Received snapshot for orders-", i), "from", nodes)
				nodes[0] = -1
			}
		}
		expect := func(lines int, text string) {
			t.Helper()
			time.Sleep(interval)
			synctest.Wait()
			if got := out.String(); strings.Count(got, "\n") != lines || !strings.Contains(got, text) {
				t.Errorf("want %d lines with %q:\n%.2000s", lines, text, got)
			}
			out.Reset()
		}
		storm(1000)
		expect(burst+1, `msg="Received snapshot for orders-200" node=1 replica=200 from=[200] repeated=800`)
		storm(1000)
		log.Error("Received snapshot for orders-1")
		log.Info("another event")
		expect(3, "repeated=1000")
		expect(0, "")
		storm(rare)
		expect(rare, "orders-49")
		storm(rare + 7)
		h.Close()
		if !strings.HasSuffix(out.String(), "repeated=7\n") {
			t.Errorf("no sum at the stop:\n%s", &out)
		}
	})
}

func TestAuditAndDebugLinesPass(t *testing.T) {
	for key, level := range map[string]slog.Level{"audit": slog.LevelInfo, "other": slog.LevelDebug} {
		var out strings.Builder
		text := slog.NewTextHandler(&out, &slog.HandlerOptions{Level: level})
		h := NewSummarizer(text, slog.DiscardHandler)
		if key == "audit" {
			h = NewSummarizer(slog.DiscardHandler, text)
		}
		for range 2 * burst {
			slog.New(h).With("node", 1).With(key, true).Info("changed")
		}
		h.Close()
		if n := strings.Count(out.String(), "msg=changed node=1 "+key+"=true\n"); n != 2*burst {
			t.Errorf("%s: %d lines", key, n)
		}
	}
}

func TestMemoryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := slog.NewTextHandler(io.Discard, nil) //nolint:sloglint // slog.DiscardHandler would get no lines
		h := NewSummarizer(text, text)
		defer h.Close()
		for i := range 3 * maxKinds {
			slog.New(h).Info(string(rune('A' + i)))
		}
		if len(h.byKey) > maxKinds+1 {
			t.Errorf("%d kinds", len(h.byKey))
		}
		line := slog.NewRecord(time.Now(), slog.LevelInfo, "Received snapshot for orders-0", 0)
		if n := testing.AllocsPerRun(100, func() { _ = h.Handle(t.Context(), line) }); n > 0 {
			t.Errorf("a held line allocates %v times", n)
		}
	})
}
