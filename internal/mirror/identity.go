package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
)

// This file finds out whether a name in the source still stands for the topic that was copied (rule M26).

var (
	errDeleted = errors.New("the source has deleted the topic")
	errRenewed = fmt.Errorf("%w, and has a new one of this name", errDeleted)
	errUnsure  = errors.New("the source has no topic ids, and its log is not compared with the copy yet")
)

// identity returns nil if t is still the topic that was copied. The error matches errDeleted if it never will be again.
func identity(c *metadata.Mirroring, t *source.Topic) error {
	switch {
	case t == nil:
		return errors.New("the source has not answered for the topic")
	case errors.Is(t.Err, kerr.UnknownTopicOrPartition):
		return errDeleted
	case t.Err != nil:
		return t.Err
	case !c.SourceID.IsZero() && c.SourceID != t.ID:
		return errRenewed
	}
	return nil
}

// identify asks the source about topics of the mirror. The result has an error for each one that must not be used by
// its name now.
func (l *link) identify(ctx context.Context, names []string) (map[string]error, source.Layout, error) {
	img := l.opt.Metadata.Image()
	names = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool {
		return l.groups.mirroringOf(img, name) == nil
	})
	if len(names) == 0 {
		return nil, source.Layout{}, nil
	}
	layout, err := l.src.Layout(ctx, names)
	if err != nil {
		return nil, layout, err
	}
	others := map[string]error{}
	var leaders *reports
	for _, name := range names {
		t := img.Topic(name)
		err := identity(t.Mirroring, layout.Topics[name])
		if err == nil && t.Mirroring.SourceID.IsZero() && t.Mirroring.Live() {
			if leaders == nil {
				leaders = new(l.groups.operator.gather(ctx, l.name, false))
			}
			err = leaders.identity(t)
		}
		if err != nil {
			others[name] = err
		}
	}
	return others, layout, nil
}

// identity judges a topic without an id by the leaders' comparisons of the logs.
func (r *reports) identity(t *metadata.Topic) error {
	if reason := t.Mirroring.Stopped.Reason; reason == deleted || reason == replaced || reason == diverged {
		return errRenewed
	}
	for _, mp := range t.Partitions {
		if p := r.byGroup[mp.RaftGroup]; p == nil || p.Unsure {
			return errUnsure
		}
	}
	return nil
}

// doubtsSource reports whether the source's partition of this name may be another one than that which is copied.
func (f *fetchedPartition) doubtsSource() bool {
	return f.active() && (!f.sameLog || f.trouble.Reason == deleted || f.trouble.Reason == replaced)
}

// look is a consumer group of the source. It lacks the offsets of the topics in others, which is a result of identify.
type look struct {
	*source.Group
	others map[string]error
}

// look asks the source about consumer groups. It asks about their topics afterwards: so the offsets that remain, and
// those that are missing, belong to the topics that were copied.
func (g *groups) look(ctx context.Context, ids []string) map[string]look {
	there, img := g.link.src.Describe(ctx, ids), g.link.opt.Metadata.Image()
	var names []string
	for id, group := range there {
		if group.Err != nil {
			continue
		}
		names = append(names, group.OffsetTopics()...)
		p, _ := g.position(img, id) // without a coordinator it has no offsets
		names = append(names, p.topics()...)
	}
	others, _, err := g.link.identify(ctx, names)
	all := make(map[string]look, len(there))
	for id, group := range there {
		group.Err = cmp.Or(group.Err, err)
		maps.DeleteFunc(group.Offsets, func(key source.Key, _ source.Committed) bool {
			return others[key.Topic] != nil
		})
		all[id] = look{group, others}
	}
	return all
}
