package link

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
)

// This file finds out whether a name in the source still stands for the topic that was copied (rule M26).

// The reasons why a name in the source must not be used.
var (
	ErrDeleted     = errors.New("the source has deleted the topic")
	ErrRenewed     = fmt.Errorf("%w, and has a new one of this name", ErrDeleted)
	errNotCompared = errors.New("the source has no topic ids, and its log is not compared with the copy yet")
)

// CheckIdentity returns nil if t is still the topic that was copied. The error matches ErrDeleted if it never will be
// again.
func CheckIdentity(c *metadata.Mirroring, t *source.Topic) error {
	switch {
	case t == nil:
		return errors.New("the source has not answered for the topic")
	case errors.Is(t.Err, kerr.UnknownTopicOrPartition):
		return ErrDeleted
	case t.Err != nil:
		return t.Err
	case !c.SourceID.IsZero() && c.SourceID != t.ID:
		return ErrRenewed
	}
	return nil
}

// Identify asks the source about topics of the mirror. The result has an error for each one that must not be used by
// its name now.
func (l *Link) Identify(ctx context.Context, names []string) (map[string]error, source.Layout, error) {
	img := l.Opt.Metadata.Image()
	names = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool {
		return l.MirroringOf(img, name) == nil
	})
	if len(names) == 0 {
		return nil, source.Layout{}, nil
	}
	layout, err := l.Src.Layout(ctx, names)
	if err != nil {
		return nil, layout, err
	}
	others := map[string]error{}
	var leaders *Reports
	for _, name := range names {
		t := img.Topic(name)
		err := CheckIdentity(t.Mirroring, layout.Topics[name])
		if err == nil && t.Mirroring.SourceID.IsZero() && t.Mirroring.Live() {
			if leaders == nil {
				leaders = new(l.Opt.Gather(ctx, l.Name, false))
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
func (r *Reports) identity(t *metadata.Topic) error {
	if reason := t.Mirroring.Stopped.Reason; reason == StopDeleted || reason == StopReplaced || reason == StopDiverged {
		return ErrRenewed
	}
	for _, mp := range t.Partitions {
		if p := r.ByGroup[mp.RaftGroup]; p == nil || p.MayDiffer {
			return errNotCompared
		}
	}
	return nil
}
