//go:build integration

package bench

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// silent is a logger that keeps nothing.
type silent struct{}

func (silent) Level() kgo.LogLevel              { return kgo.LogLevelNone }
func (silent) Log(kgo.LogLevel, string, ...any) {}
func (silent) Reason(bool) string               { return "the disk is full" }

// TestEndsInTime: if nothing is acknowledged, the command ends at its time limit and names the reason.
func TestEndsInTime(t *testing.T) {
	defer func(g, l time.Duration) { grace, lookEvery = g, l }(grace, lookEvery)
	grace, lookEvery = 2*time.Second, 50*time.Millisecond
	l, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections and never answers
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	var out strings.Builder
	c := newProduce(func(_ context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(append(opts, kgo.SeedBrokers(l.Addr().String()))...)
	}, silent{})
	c.SetArgs([]string{"topic", "--seconds", "0"})
	c.SetErr(&out)
	c.SetOut(&out)
	c.SilenceUsage = true
	err = c.ExecuteContext(t.Context())
	testkit.GoldenErr(t, "error", err)
	progress := regexp.MustCompile(`(?m)^.*the disk is full$`).FindString(out.String())
	if progress == "" || strings.Contains(progress, fmt.Sprint(err)) {
		t.Errorf("no line of progress has the reason: %q", &out)
	}
	testkit.Golden(t, "progress", progress, testkit.MaskPattern(`[\d.,]*\d`, "<n>"))
}
