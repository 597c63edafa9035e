package tier

import (
	"bufio"
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// TestLongConsumeNamesALostObject checks that the command reports why it waits, and goes on when the object is back.
func TestLongConsumeNamesALostObject(t *testing.T) {
	harness.Long(t)
	store := harness.NewStore(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Set: []string{store.Setting()}})
	c.CreateTopic("old", 1, "remote.storage.enable=true", "local.retention.bytes=1", "segment.bytes=1000")
	c.Eventually(30*time.Second, "a segment is cold", func() error {
		var got api.TopicStorage
		_, err := c.CLIInput(strings.Repeat("x", 1000), "produce", "old")
		if err := errors.Join(err, c.Get(1, "/v1/topics/old/storage", &got)); err != nil || got.RemoteBytes > 0 {
			return err
		}
		return errors.New("none is")
	})
	name := store.Matching("/segments/")[0]
	object := store.Bytes(name)
	store.Lose(name)

	cmd := exec.CommandContext(t.Context(), c.Exe, "consume", "old", "--from-beginning", "--max", "1", "--format", "%o",
		"--bootstrap", c.Bootstrap()[0])
	var out strings.Builder
	cmd.Stdout = &out
	messages := bufio.NewScanner(testkit.Must(cmd.StderrPipe()))
	testkit.NoErr(t, cmd.Start())
	silent := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }) // it may have ended
	defer silent.Stop()
	if !messages.Scan() || !strings.Contains(messages.Text(), "waiting: old-0: the node cannot read these records") {
		t.Errorf("the command prints %q", messages.Text())
	}
	testkit.NoErr(t, store.Put(t.Context(), name, object))
	if err := cmd.Wait(); err != nil || out.String() != "0\n" {
		t.Errorf("the output is %q, %v", out.String(), err)
	}
}
