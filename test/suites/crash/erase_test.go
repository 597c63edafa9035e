//go:build integration

package crash

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/inproc"
)

const erasedKey = "customer-to-forget"

// erase erases the key, and returns when no file has it.
func (c *cluster) erase() {
	c.t.Helper()
	var e api.Erasure
	c.eventually("an erasure", func() error {
		return c.Do(http.MethodPost, 1, "/v1/erasures?topic="+topic, strings.NewReader(`{"keys":["`+erasedKey+`"]}`), &e)
	})
	c.eventually("its end", func() error {
		err := c.get(0, "/v1/erasures/"+e.ID, &e)
		if err == nil && e.State == api.ErasurePending {
			err = fmt.Errorf("%+v", e)
		}
		return err
	})
}

// erasureStory erases a key that lies between those of a keyWriter.
func erasureStory(t *testing.T, tune func(*disk)) *walk {
	t.Helper()
	c := newClusterOf(t, 1, tune)
	c.startAll()
	c.createTopic(true)
	k := &keyWriter{c: c, latest: map[string]int{}}
	cl := c.client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for range 3 {
		must(t, cl.ProduceSync(t.Context(), kgo.KeyStringRecord(erasedKey, "1")).FirstErr())
		k.write(20)
	}
	cl.Close()

	w := &walk{t: t, power: c.power, disks: func() []*disk { return c.disks }, promised: k.promised, check: readable}
	w.begins(true)
	defer w.finish()
	c.erase()
	k.write(5)
	w.finish()
	c.stopAll()
	return w
}

// TestLongEveryStepOfAnErasure cuts the power at every change of a node's disk during an erasure and its purge. Then it
// starts a node from a moment of each kind: the other keys are there, and no file has the key after a further erasure.
func TestLongEveryStepOfAnErasure(t *testing.T) {
	testkit.Long(t)
	for _, s := range walked(t, "erasure").kept {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			c := newClusterOf(t, 1, nil)
			c.replace(s.left)
			c.startAll()
			keysHold(t, s, c.keys())
			c.erase()
			keysHold(t, s, c.keys())
			if files := inproc.FilesWith(c.Node(1).FS, "/", erasedKey); len(files) > 0 {
				t.Errorf("%q have the key", files)
			}
			c.stopAll()
		})
	}
}
