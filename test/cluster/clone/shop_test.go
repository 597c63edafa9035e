// Package clone tests the commands that clone and restore topics, with real processes.
package clone

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var tiered = []string{"remote.storage.enable=true", "local.retention.bytes=1", "segment.bytes=1048576"}

func expectLocalStart(client *kadm.Client, topic string, partition int32, want int64) error {
	local, err := client.ListLocalLogStartOffsets(context.Background(), topic)
	if got := local[topic][partition].Offset; err == nil && got != want {
		err = fmt.Errorf("the local records begin at %d, not at %d", got, want)
	}
	return err
}
