package txn

import (
	"context"

	"chronik/internal/base/ident"
	"chronik/internal/storage/txnmarker"
)

// Asked names transactions that a participant has had open for long.
type Asked struct {
	RaftGroup ident.RaftGroupID
	// Markers has a marker for each of them. Its outcome has no meaning yet.
	Markers []txnmarker.Marker
}

// Ask ends those transactions that are over: their participants get the markers again. The others stay open.
//
// "Over" is certain only after a read index: a coordinator that does not lead any more may not know the newest
// transactions (correctness rule T16). The outcome of an id's last transaction is remembered. An older one was aborted,
// because the participant of a commit would have its marker.
func (c *Coordinator) Ask(ctx context.Context, asked []Asked) {
	c.shard.Do(func() {
		if c.err() != nil {
			return // the participant asks again
		}
		c.confirm(ctx, func(err error) {
			if err == nil {
				c.endAsked(c.over(asked))
			}
		})
	})
}

// over returns the transactions that are over, with their outcomes.
func (c *Coordinator) over(asked []Asked) []Asked {
	st := c.sm.view()
	next := map[txnmarker.Number]bool{} // they are open, too
	for t := range st.unsettled() {
		next[t.next.number] = true
	}
	committed := map[txnmarker.Number]bool{}
	var over []Asked
	for _, o := range asked {
		ended := Asked{RaftGroup: o.RaftGroup}
		for _, m := range o.Markers {
			if m.Shard == c.opt.Shard && st.numbered(m.Number) == nil && !next[m.Number] {
				committed[m.Number] = false
				ended.Markers = append(ended.Markers, m)
			}
		}
		if len(ended.Markers) > 0 {
			over = append(over, ended)
		}
	}
	if len(over) == 0 {
		return nil
	}
	for t := range st.all() {
		if _, asked := committed[t.Number]; asked {
			committed[t.Number] = t.Committed
		}
	}
	for _, o := range over {
		for i := range o.Markers {
			o.Markers[i].Commit = committed[o.Markers[i].Number]
		}
	}
	return over
}

func (c *Coordinator) endAsked(over []Asked) {
	c.shard.Do(func() {
		if c.err() != nil {
			return
		}
		for _, o := range over {
			c.log.Warn("a participant had transactions open that are over", "participant", uint64(o.RaftGroup),
				"transactions", len(o.Markers))
			for _, m := range o.Markers {
				c.mark(o.RaftGroup, m)
			}
		}
	})
}
