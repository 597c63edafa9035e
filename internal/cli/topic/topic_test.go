package topic

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

// execute runs a command line. Its context has ended, so a command that is not refused connects to nothing.
func execute(t *testing.T, line string) error {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	c := Command()
	c.SetArgs(append(strings.Fields(line), "--bootstrap", testkit.Addr(t)))
	c.SetOut(io.Discard)
	c.SetErr(io.Discard)
	return c.ExecuteContext(ctx)
}

func TestWrongCommandLines(t *testing.T) {
	for _, line := range []string{
		"create orders --partitions 0",
		"create orders --replication-factor 0",
		"create orders --replication-factor -2",
		"create orders --config retention.ms",
		"alter orders",
		"alter orders --partitions 0",
		"alter orders --config retention.ms=1d --replication-factor 0",
		"delete-records orders",
		"delete-records orders --before 9999-01-01",
		"delete-records orders --before 5 --partition 0 --all-partitions",
		"clone .. copy",
	} {
		err := execute(t, line)
		if _, ok := errors.AsType[*ui.UsageError](err); !ok {
			t.Errorf("%s: got %v, want a usage error", line, err)
			continue
		}

		testkit.GoldenErr(t, line, err)
	}
}

// -1 stands for the cluster's default, as in Kafka.
func TestCreateAcceptsTheLeastNumbers(t *testing.T) {
	for _, n := range []string{"1", "-1"} {
		err := execute(t, "create orders --partitions "+n+" --replication-factor "+n)
		if _, refused := errors.AsType[*ui.UsageError](err); refused {
			t.Errorf("%s is refused: %v", n, err)
		}
	}
}

// A user decides by this table whether to delete. So a size that lacks a part must not look like a small one.
func TestUnknownSizesOfTopicsToDelete(t *testing.T) {
	var topics []operate.TopicToDelete
	for _, c := range []struct {
		name                   string
		records, local, remote int64
	}{
		{"tiered", 50, 1000, 9000},
		{"empty", 0, 0, 0},
		{"no-remote-size", 50, 1000, -1},
		{"no-leader", -1, -1, 0},
	} {
		totals := &adminapi.Totals{Records: c.records, SizeBytes: c.local, RemoteBytes: c.remote}
		row := adminapi.Topic{Topic: c.name, Partitions: 3, Totals: totals}
		topics = append(topics, operate.TopicToDelete{Row: row})
	}

	var out strings.Builder
	testkit.NoErr(t, listDoomed(&out, topics))
	testkit.Golden(t, "table", out.String())
}

func TestAlterWaitsOnlyForTheMovesOfItsTopic(t *testing.T) {
	all := &api.Moves{Moves: make([]api.MoveProgress, 3)}
	all.Moves[0].Topic, all.Moves[1].Topic, all.Moves[2].Topic = "orders", "orders-eu", "orders"

	for topic, want := range map[string]int{"orders": 2, "payments": 0} {
		text, moves, err := leftOf(topic)(all)
		if err != nil || len(moves) != want || (text == "") != (want == 0) {
			t.Errorf("%s: %q, %d moves, %v; want %d moves", topic, text, len(moves), err, want)
		}
	}
}
