package clone

import (
	"context"
	"fmt"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cluster/metadata"
)

// This file keeps erased records out of a copy (rule I4). A new topic inherits the erasures that the metadata has
// for its source.

// findErasures reads those of a source in another folder. It refuses a copy that the command would write anew from
// backups with erased records.
func (p *plan) findErasures(ctx context.Context) (err error) {
	if p.folder.ID() != p.here.Folder() {
		if p.foreign, err = p.folder.Erasures(ctx); err != nil {
			return fmt.Errorf("the erasures of the source's cluster cannot be read: %w", err)
		}
	}
	if !p.out.Compacted {
		return nil
	}
	for k, st := range p.states {
		for _, list := range []*metadata.Erasures{p.here.Erasures, p.foreign} {
			if pending := list.After(p.topic.ID, int32(k), uint64(st.Erased)); len(pending) > 0 && st.NextOffset > 0 {
				return hint.With(api.Errorf(api.ErrRefused, "this state of %s is from before the end of erasure %s",
					p.topic.Name, pending[0].ID), "'chronik backup restore "+p.topic.Name+" --as NEW' leaves the erased records out")
			}
		}
	}
	return nil
}

// importErasures adds the erasures of a source in another folder to the metadata.
func (p *plan) importErasures(ctx context.Context) error {
	for _, e := range p.foreign.All() {
		if e.Topic(p.topic.ID) == nil || p.here.Erasures.Has(e, p.topic.ID) {
			continue
		}
		// The topics of that cluster may have namesakes with the same ids here, which nobody has asked to change.
		only := e.RenewedFor(func(t *metadata.ErasedTopic) metadata.TopicID {
			if t.ID == p.topic.ID {
				return p.wanted.ID
			}
			return metadata.TopicID{}
		})
		if _, err := p.opt.Submit(ctx, &metadata.ImportErasure{Erasure: only}); err != nil {
			return api.Errorf(api.ErrUnavailable, "the erasures of %s cannot be imported: %v", p.topic.Name, err)
		}
	}
	return nil
}
