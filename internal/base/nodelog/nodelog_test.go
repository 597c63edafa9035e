package nodelog

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
)

func TestLevelGoesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		l := New(slog.LevelInfo)
		log := slog.New(l.Wrap(slog.NewTextHandler(&out, nil))).With("topic", "a")
		log.Debug("unwanted")
		l.SetLevel(slog.LevelDebug, time.Second)
		l.SetLevel(slog.LevelDebug, time.Minute)
		time.Sleep(59 * time.Second)
		log.Debug("first")
		time.Sleep(time.Second)
		log.Debug("unwanted")
		l.SetLevel(slog.LevelError, time.Minute)
		log.Warn("unwanted")
		log.With("audit", true).Info("second")
		for _, text := range []string{out.String(), string(l.Recent())} {
			if strings.Contains(text, "unwanted") || strings.Count(text, "topic=a") != 2 {
				t.Errorf("the log has:\n%s", text)
			}
		}
	})
}

func TestAuditLinesPassEveryLevel(t *testing.T) {
	for _, level := range []slog.Level{slog.LevelWarn, slog.LevelError} {
		var out strings.Builder
		log := slog.New(New(level).Wrap(slog.NewTextHandler(&out, nil)))
		log.Info("unwanted")
		log.With("audit", true).Info("changed")
		if got := out.String(); strings.Contains(got, "unwanted") || !strings.Contains(got, "changed") {
			t.Errorf("at the level %v, the log has %q", level, got)
		}
	}
}

func TestLinesAreRedacted(t *testing.T) {
	l := New(slog.LevelInfo)
	slog.New(l.Wrap(slog.DiscardHandler)).With("new", "secret").Info(`got "secret"`, "user", "secret",
		"err", errors.New("https://h?secret fails"), "name", []byte("secret"), slog.Group("topic", "a", "secret"),
		"group", "a\nb", "count", 7, "leader", ident.NodeID(2))
	want := `level=INFO msg="got (hidden)" new=(hidden) user=(hidden) err="https://h?(hidden) fails" name=(hidden) ` +
		`topic=(hidden) group="a\nb" count=7 leader=2` + "\n"
	if got := string(l.Recent()); !strings.HasSuffix(got, want) {
		t.Error(got)
	}
}

func TestDebugLinesDisplaceNoWarning(t *testing.T) {
	l := New(slog.LevelDebug)
	log := slog.New(l.Wrap(slog.DiscardHandler))
	log.Warn("cause")
	for i := range 400 {
		log.Debug("flood", "name", strings.Repeat("x", 2*maxText), "count", i)
	}
	first, rest, _ := strings.Cut(string(l.Recent()), "\n")
	if !strings.HasSuffix(first, "msg=cause") || !strings.HasSuffix(rest, "x... count=399\n") || len(rest) > roomBytes {
		t.Errorf("%d bytes follow the line %.100s", len(rest), first)
	}
}
