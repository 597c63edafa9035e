package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/groups"
	"chronik/internal/mirror/source"
	"chronik/internal/mirror/survey"
)

// This file has the requests of clients that concern all mirrors. copier.Node answers those for one partition.

// AwaitArrival returns when a new consumer of topics may join its group here. If it must wait for longer than hold, the
// error has a code after which the client asks again.
func (m *Mirrors) AwaitArrival(ctx context.Context, id string, topics []string, hold time.Duration) error {
	return m.await(ctx, id, hold, func(mirror string) bool {
		if one := m.partsOf(mirror); one != nil {
			return one.groups.MayJoin(ctx, id, topics)
		}
		copied := func(t *metadata.Topic) bool { return slices.Contains(topics, t.Name) }
		return !slices.ContainsFunc(m.opt.Metadata.Image().MirroredTopics(mirror), copied) // its link starts soon
	})
}

// AwaitOffsets returns when a consumer group may get its offsets of topics. Its error is that of AwaitArrival. It holds
// a request only briefly, because the member's heartbeats wait behind it.
func (m *Mirrors) AwaitOffsets(ctx context.Context, id string, topics []string) error {
	return m.await(ctx, id, groups.ArrivalPause, func(mirror string) bool {
		one := m.partsOf(mirror)
		return one == nil || one.groups.MayFetch(ctx, id, topics)
	})
}

// await returns when each mirror that selects a group has admitted it.
func (m *Mirrors) await(ctx context.Context, id string, hold time.Duration, admitted func(mirror string) bool) error {
	until := time.Now().Add(hold)
	for _, mirror := range m.opt.Metadata.Image().Mirrors() {
		for mirror.SelectsGroup(id) && !admitted(mirror.Name) {
			if m.opt.Coordinator(m.opt.Metadata.Image(), id) == nil {
				return kerr.NotCoordinator
			}
			if time.Now().After(until) || !task.Sleep(ctx, groups.ArrivalPause) {
				return kerr.CoordinatorLoadInProgress
			}
		}
	}
	return nil
}

// GroupReset notes that an operator has set or deleted a consumer group's offsets of the topics that meet a condition.
// That ends the warning that it has begun without those of the source.
func (m *Mirrors) GroupReset(id string, reset func(topic string) bool) {
	for _, one := range m.allParts() {
		one.groups.NoteReset(id, reset)
	}
}

// Claims returns those of the missing topics that a mirror may be about to create (rule M21). It creates the ones that
// a source has.
func (m *Mirrors) Claims(ctx context.Context, topics []string) (claimed []string) {
	img := m.opt.Metadata.Image()
	for _, mirror := range img.Mirrors() {
		selected := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return !mirror.Selects(name) })
		one := m.partsOf(mirror.Name)
		if len(selected) == 0 || one == nil {
			claimed = append(claimed, selected...)
			continue
		}
		layout, err := one.link.Src.Layout(ctx, selected)
		if err != nil {
			// After the last cutover, the old cluster may be switched off.
			if all := img.MirroredTopics(mirror.Name); len(all) == 0 || slices.ContainsFunc(all, isLive) {
				claimed = append(claimed, selected...)
			}
			continue
		}
		maps.DeleteFunc(layout.Topics, func(_ string, t *source.Topic) bool {
			return errors.Is(t.Err, kerr.UnknownTopicOrPartition) || source.Forbidden(t.Err)
		})
		claimed = slices.AppendSeq(claimed, maps.Keys(layout.Topics))
		s := &survey.Survey{Opt: &m.opt, Src: one.link.Src, Mirror: mirror, Img: img}
		if s.Look(ctx, layout) == nil {
			_, _ = s.Submit(ctx) // the manager repeats it
		}
	}
	return claimed
}

func isLive(t *metadata.Topic) bool { return t.Mirroring.Live() }
