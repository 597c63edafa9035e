package archive

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/harness"
)

// objectsWith returns the files of a store that contain a text.
func objectsWith(t *testing.T, dir, text string) (names []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // the cluster changes the store meanwhile
		}
		if b, _ := os.ReadFile(name); bytes.Contains(b, []byte(text)) {
			names = append(names, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// TestLongForget removes the past of an existing tiered topic, and then a deleted topic.
func TestLongForget(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "store")
	c := harness.Start(t, harness.Options{
		Set: []string{"object_store.url=file://" + dir, "object_store.upload_interval=1s"},
	})
	cli := func(args ...string) string {
		t.Helper()
		out, err := c.CLI(args...)
		return must(t, out, err)
	}
	c.CreateTopic("orders", 1, "remote.storage.enable=true", "local.retention.bytes=0", "segment.bytes=100000")
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	c.Eventually(time.Minute, "a secret and another record are cold", func() error {
		text := "public "
		if len(objectsWith(t, dir, "secret ")) == 0 {
			text = "secret "
		}
		err := cl.ProduceSync(t.Context(), kgo.StringRecord(strings.Repeat(text, 10_000))).FirstErr()
		if err == nil && !strings.Contains(fmt.Sprint(objectsWith(t, dir, "public ")), "segments") {
			return errors.New("not yet")
		}
		return err
	})
	awaitRestorePoint(t, c)
	if out := cli("snapshot", "list", "--moments", "--from", "file://"+dir); !strings.Contains(out, "MISSING GROUPS") {
		t.Errorf("%s", out)
	}
	deleteSecrets(t, c, cl)
	cli("snapshot", "create", "--upload")
	if len(objectsWith(t, dir, "secret ")) == 0 {
		t.Fatal("the past is gone without the command")
	}
	cli("snapshot", "forget", "orders")
	if left := objectsWith(t, dir, "secret "); len(left) > 0 {
		t.Errorf("removed records are left in %v", left)
	}
	cli("snapshot", "verify", "orders-0", "--all")

	parts, _ := filepath.Glob(filepath.Join(dir, "*", "groups", "*", "segments", "*", "0"))
	if err := os.Remove(parts[0]); err != nil {
		t.Fatal(err)
	}
	refuses(t, c, []string{"snapshot", "verify", "orders-0"}, filepath.Base(filepath.Dir(parts[0])))

	var shown struct {
		TopicID string `json:"topic_id"`
	}
	if err := json.Unmarshal([]byte(cli("snapshot", "show", "orders-0", "--json")), &shown); err != nil {
		t.Fatal(err)
	}
	cli("topic", "delete", "orders")
	c.CreateTopic("orders", 1)
	refuses(t, c, []string{"snapshot", "forget", "orders"}, "the deleted topic orders (id "+shown.TopicID)
	refuses(t, c, []string{"snapshot", "forget", "nosuch"}, "also among the deleted ones")
	cli("snapshot", "forget", "--", shown.TopicID)
	if left := objectsWith(t, dir, "public "); len(left) > 0 {
		t.Errorf("records of the deleted topic are left in %v", left)
	}
}

// deleteSecrets moves the log start behind the secret records. Each record has a segment of its own.
func deleteSecrets(t *testing.T, c *harness.Cluster, cl *kgo.Client) {
	t.Helper()
	var start kadm.Offsets
	secrets := strings.Count(fmt.Sprint(content(t, c, "orders")), `"secret `)
	start.AddOffset("orders", 0, int64(secrets), -1)
	done, err := kadm.NewClient(cl).DeleteRecords(t.Context(), start)
	if err := errors.Join(err, done.Error()); err != nil {
		t.Fatal(err)
	}
}
