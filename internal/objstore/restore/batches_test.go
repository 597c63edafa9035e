//go:build integration

package restore_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/restore"
)

// objectAt returns the place in the store of a byte of a segment in the newest backup of a partition.
func (s *site) objectAt(name string, segment, pos int) (object string, off int) {
	_, ms := s.backups(name)
	for _, e := range ms[0].Files[1+segment].Extents {
		if pos < int(e.Len) {
			return s.objectsOf(name) + ms[0].Objects[e.Object].Sum.String(), int(e.Off) + pos
		}
		pos -= int(e.Len)
	}
	s.t.Fatal("the segment is shorter")
	return "", 0
}

func (s *site) readsAt(topic string, offset int64) {
	s.t.Helper()
	cl := s.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(offset)}}))
	defer cl.Close()
	fs := cl.PollRecords(s.ctx, 1)
	if got := fs.Records(); len(got) != 1 || !strings.HasPrefix(string(got[0].Value), fmt.Sprint(offset)) {
		s.t.Errorf("offset %d of %s cannot be read: %v", offset, topic, fs.Err())
	}
}

func TestIntactBatchesOfACorruptObjectComeBack(t *testing.T) {
	const batch = 100_072 // bytes
	for name, c := range map[string]struct {
		// The partition has two segments with three batches each. It has backups with one, three and all of them.
		segment, pos int
		missing      bool
		start        int64
		from, next   int64 // the lost offsets
	}{
		"in all backups":             {pos: 500, from: 0, next: 1},
		"an intact backup has fewer": {pos: batch + 500, from: 1, next: 2},
		"the last batch":             {segment: 1, pos: 2*batch + 500, from: 5, next: 6},
		"a header":                   {pos: batch + 3, from: 0, next: 3},
		"the last header":            {segment: 1, pos: 2*batch + 3, from: 5, next: 6},
		"a missing object":           {missing: true, from: 0, next: 3},
		"a deleted record":           {pos: 500, start: 1},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.create("orders", "segment.bytes", fmt.Sprint(3*batch))
				for i := range 6 {
					s.produce(s.cl, "orders", fmt.Sprintf("%-100000d", i))
					if i == 0 || i == 2 {
						s.minute()
					}
				}
				s.create("in")
				s.produce(s.cl, "in", "0")
				s.commit("copier", "in", 1)
				trim := kadm.Offsets{}
				trim.AddOffset("orders", 0, c.start, -1)
				testkit.Must(s.adm.DeleteRecords(s.ctx, trim))
				s.minute()
				s.lose()
				object, off := s.objectAt("orders-0", c.segment, c.pos)
				if c.missing {
					s.store.Lose(object)
				} else {
					s.store.Flip(object, off)
				}
				dry := testkit.Must(s.try(restore.Options{DryRun: true}))
				for _, rep := range []*restore.Report{dry, s.replace(restore.Options{})} {
					var loss restore.Loss
					if len(rep.Losses) > 0 {
						loss = rep.Losses[0]
					}
					if (rep.Ahead != nil) != (c.next > 0) {
						s.t.Errorf("the groups that may be ahead: %v", rep.Ahead)
					}
					g := rowOf(s.t, rep, "orders-0")
					if g.NextOffset != 6 || len(rep.Losses) > 1 ||
						loss.FromOffset != c.from || loss.NextOffset != c.next {
						s.t.Fatalf("it ends at %d: %v\n%q", g.NextOffset, rep.Losses, g.Notes)
					}
				}
				s.produce(s.cl, "orders", "6")
				for offset := c.start; offset <= 6; offset++ {
					if offset < c.from || offset >= c.next {
						s.readsAt("orders", offset)
					}
				}
			})
		})
	}
}
