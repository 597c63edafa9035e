package cleaner

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/confirm"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/replicas"
)

// methodSurplus asks a node for the data that only holds keep in the groups that it leads.
var methodSurplus = peers.Method[struct{}, surplus]{Name: "upkeep.surplus", Timeout: surplusTimeout}

// surplusTimeout is the time that another node has for its answer.
const surplusTimeout = 3 * time.Second

// surplus has an element for each partition of a held topic, and for each shard of the consumer groups. The inner key
// is the name of a topic.
type surplus map[ident.RaftGroupID]map[string]api.Surplus

// AddMethods adds the methods that other nodes call.
func (u *Upkeep) AddMethods(m peers.Methods) { methodSurplus.Handle(m, u.serveSurplus) }

// Release ends the holds of topics, or all holds if names is empty. It returns the data that goes because of it. A
// leader that does not answer prevents nothing: its disk may be full because of the hold.
func (u *Upkeep) Release(ctx context.Context, names []string, dryRun bool) (api.Release, error) {
	if err := u.opt.ReadMetadata(ctx); err != nil {
		return api.Release{}, fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	img := u.opt.Metadata.Image()
	held, err := chooseHeld(img, names)
	out := api.Release{DryRun: dryRun, Topics: []api.ReleasedTopic{}}
	if err != nil {
		return out, err
	}
	if img.Fence.IsUnconfirmed() {
		return out, confirm.ErrUnconfirmed
	}

	// The operator knows what the object store cannot say. The other nodes learn it from this one.
	out.Unchecked = len(names) == 0 && u.opt.Gate.IsOverdue()
	if out.Unchecked && !dryRun {
		u.opt.Log.Info("an operator has ended the wait of retention for the object store")
		u.opt.Gate.Pass()
	}
	if len(held) == 0 {
		return out, nil
	}
	u.count(ctx, img, held, &out)
	if dryRun {
		return out, nil
	}
	cmd := &metadata.ReleaseTopics{}
	for _, t := range held {
		cmd.Topics = append(cmd.Topics, t.ID)
	}
	if _, err := u.opt.Submit(ctx, cmd); err != nil {
		return out, fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	for _, t := range out.Topics {
		u.opt.Log.Info("resumed the retention of a topic", "topic", t.Topic, "removed_records", t.RemovedRecords,
			"expired_offsets", t.ExpiredOffsets)
	}
	return out, nil
}

// chooseHeld returns those of the named topics that are held, or all held ones without names.
func chooseHeld(img *metadata.Image, names []string) ([]*metadata.Topic, error) {
	for _, name := range names {
		if img.Topic(name) == nil {
			return nil, hint.With(fmt.Errorf("%w: topic %q does not exist", api.ErrRefused, name),
				"'chronik cluster resume-retention --dry-run' lists the topics whose retention is paused")
		}
	}
	return slices.DeleteFunc(img.Held(), func(t *metadata.Topic) bool {
		return len(names) > 0 && !slices.Contains(names, t.Name)
	}), nil
}

// count asks all nodes, and adds a row for each held topic to out.
func (u *Upkeep) count(ctx context.Context, img *metadata.Image, held []*metadata.Topic, out *api.Release) {
	all := surplus{}
	for _, r := range methodSurplus.AskAll(ctx, u.opt.Self, struct{}{}) {
		maps.Copy(all, r.Answer) // the Raft groups of a silent node become Uncounted
	}
	groups := slices.Clone(img.Coordinators)
	for _, t := range held {
		row := api.ReleasedTopic{Topic: t.Name, Compacted: u.opt.Settings(img, t).Compact}
		for _, p := range slices.Concat(t.Partitions, img.Coordinators) {
			row.Add(all[p.RaftGroup][t.Name])
		}
		out.Topics, groups = append(out.Topics, row), append(groups, t.Partitions...)
	}
	for _, p := range groups {
		if _, answered := all[p.RaftGroup]; !answered {
			out.Uncounted = append(out.Uncounted, p.Name())
		}
	}
}

func (u *Upkeep) serveSurplus(context.Context, struct{}) (surplus, error) {
	own, img, now := surplus{}, u.opt.Metadata.Image(), u.opt.Reached()
	u.opt.led(img, func(p replicas.LedPartition, topic string, set topicconfig.Values) {
		if img.Topic(topic).Hold == nil {
			return
		}
		start, end := p.LogStartOffset(), p.HighWatermark()
		from := p.RetainedFrom(now, limitsOf(set))
		if p.IsMirror() {
			from = u.opt.SourceStart(p.RaftGroup)
			if from < 0 {
				return
			}
		}
		s := api.Surplus{Records: end - start, RemovedRecords: max(0, min(from, end)-start)}
		for _, i := range p.Segments() {
			if i.NextOffset <= from {
				s.RemovedBytes += i.Size
			}
		}
		own[p.RaftGroup] = map[string]api.Surplus{topic: s}
	})
	for g, expired := range u.opt.HeldOffsets() {
		own[g] = map[string]api.Surplus{}
		for topic, n := range expired {
			own[g][topic] = api.Surplus{ExpiredOffsets: n}
		}
	}
	return own, nil
}
