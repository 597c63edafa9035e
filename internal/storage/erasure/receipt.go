package erasure

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/security/acl"
)

// methodProgress asks a node what it does for an erasure. It first waits until the node knows the erasure.
var methodProgress = peers.Method[progressRequest, progress]{Name: "erasure.progress", Timeout: 3 * time.Second}

type progressRequest struct {
	ID    string      `json:"id"`
	Index ident.Index `json:"index"`
}

type progress struct {
	LeftBytes  int64 `json:"left_bytes,omitempty"`
	TotalBytes int64 `json:"total_bytes,omitempty"`
	// Problems has the reasons why partitions wait, and Unconfirmed the reason why the node's purge does.
	Problems    map[ident.RaftGroupID]string `json:"problems,omitempty"`
	Unconfirmed string                       `json:"unconfirmed,omitempty"`
	SetAside    []string                     `json:"set_aside,omitempty"`
}

func (s *Service) serveProgress(ctx context.Context, req progressRequest) (progress, error) {
	img, err := s.opt.Metadata.WaitUntil(ctx, func(img *metadata.Image) bool { return img.Index >= req.Index })
	if err != nil {
		return progress{}, err
	}
	out := progress{Problems: map[ident.RaftGroupID]string{}, SetAside: s.opt.SetAside()}
	e := img.Erasures.Get(req.ID)
	if e == nil {
		return out, nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.unconfirmed[e.ID]; err != nil {
		out.Unconfirmed = err.Error()
	}
	for _, g := range groupsOf(e, true) {
		one := s.passes[g]
		if one == nil {
			continue
		}
		total := one.total.Load()
		out.TotalBytes += total
		if p := s.opt.Partitions.Get(g); p != nil && !hasApplied(p, e) {
			out.LeftBytes += max(0, total-one.moved.Load())
		}
		if one.problem != nil {
			out.Problems[g] = one.problem.Error()
		}
	}
	return out, nil
}

// List returns the erasures that a client may see, without the causes of pending places. topic may be empty.
func (s *Service) List(c *acl.Client, topic string) api.Erasures {
	img, out := s.opt.Metadata.Image(), api.Erasures{Erasures: []api.Erasure{}}
	for _, e := range slices.Backward(img.Erasures.All()) {
		one := s.summary(img, c, e)
		if len(one.Topics) > 0 && (topic == "" || slices.Contains(one.Topics, topic)) {
			out.Erasures = append(out.Erasures, one)
		}
	}
	return out
}

// Receipt returns an erasure with the present findings of the nodes.
func (s *Service) Receipt(ctx context.Context, c *acl.Client, id string) (api.Erasure, error) {
	reading, cancel := context.WithTimeout(ctx, leadersWithin)
	defer cancel()
	if err := s.opt.ReadMetadata(reading); err != nil { // an old Image may have a "done" that was taken back
		return api.Erasure{}, api.Errorf(api.ErrUnavailable, "the metadata cannot be read: %v", err)
	}
	return s.receipt(ctx, c, id)
}

func (s *Service) receipt(ctx context.Context, c *acl.Client, id string) (api.Erasure, error) {
	img := s.opt.Metadata.Image()
	e := img.Erasures.Get(id)
	if e == nil || len(s.summary(img, c, e).Topics) == 0 {
		return api.Erasure{}, hint.With(api.Errorf(api.ErrNotFound, "there is no erasure with the id %.40q", id),
			"'chronik topic erasures' lists those of the last 90 days")
	}
	replies := methodProgress.AskAll(ctx, s.opt.Self, progressRequest{id, e.Revision})

	out := s.summary(img, c, e)
	out.Partitions, out.Places = s.partitions(img, c, e), s.places(img, c, e, replies)
	for _, r := range replies {
		out.LeftBytes, out.TotalBytes = out.LeftBytes+r.Answer.LeftBytes, out.TotalBytes+r.Answer.TotalBytes
		for _, dir := range r.Answer.SetAside {
			out.Places = append(out.Places, api.ErasurePlace{
				Place: fmt.Sprintf("%s on node %d", dir, r.Node), State: api.ErasureNotReached,
				Detail: "remove this old data once the cluster is healthy",
			})
		}
	}
	out.Places = append(out.Places, s.unreached(img, c, e)...)
	return out, nil
}

func (s *Service) sees(c *acl.Client, topic string) bool {
	return s.opt.Rights.Sees(c, acl.Describe, acl.Topic, topic)
}

// summary describes an erasure from the metadata alone.
func (s *Service) summary(img *metadata.Image, c *acl.Client, e *metadata.Erasure) api.Erasure {
	out := api.Erasure{
		ID: e.ID, Origin: e.Origin, At: date(e.At), Principal: e.Principal, Reference: e.Reference,
		Topics: slices.DeleteFunc(topicsOf(e), func(name string) bool { return !s.sees(c, name) }),
		State:  api.ErasureDone, Places: s.places(img, c, e, nil),
	}
	for _, p := range s.partitions(img, c, e) {
		out.Records += p.Records
	}
	if e.Record != nil {
		out.Offset = &e.Record.Offset
	} else {
		out.Keys = len(e.Keys) / metadata.FingerprintBytes
	}
	switch {
	case !e.IsPurged(img):
		out.State = api.ErasurePending
	case s.opt.HasStore && e.BackupsAt == 0:
		out.State = api.ErasureInBackups
	}
	return out
}

func date(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

func (s *Service) partitions(img *metadata.Image, c *acl.Client, e *metadata.Erasure) (all []api.ErasedPartition) {
	for _, t := range e.Topics {
		for _, p := range t.Partitions {
			done := p.Done || img.TopicByID(t.ID) == nil
			if (p.Records > 0 || !done) && s.sees(c, t.Name) {
				all = append(all, api.ErasedPartition{Topic: t.Name, Partition: p.Partition, Records: p.Records, Done: done})
			}
		}
	}
	return all
}

// places returns the places that the cluster checks (rule I7). replies may be nil.
func (s *Service) places(
	img *metadata.Image, c *acl.Client, e *metadata.Erasure, replies []peers.Reply[progress],
) []api.ErasurePlace {
	place := func(name string, at int64, cause string) api.ErasurePlace {
		if at != 0 {
			return api.ErasurePlace{Place: name, State: api.ErasureDone, At: date(at)}
		}
		return api.ErasurePlace{Place: name, State: api.ErasurePending, Detail: cause}
	}
	all := []api.ErasurePlace{place("partitions", e.RewrittenAt, s.whyNotRewritten(img, c, e, replies))}

	for _, b := range img.Brokers() {
		cause := "the node removes its old files"
		if e.RewrittenAt == 0 {
			cause = "the partitions come first"
		}
		for _, r := range replies {
			if r.Node == b.Node && r.Err != nil {
				cause = "the node does not answer; start it, or decommission it and destroy its disk"
			} else if r.Node == b.Node && e.RewrittenAt != 0 {
				cause = cmp.Or(r.Answer.Unconfirmed, cause)
			}
		}
		all = append(all, place(fmt.Sprintf("disks of node %d", b.Node), e.PurgedAt(b), cause))
	}

	if s.opt.HasStore {
		all = append(all, place("object store", e.BackupsAt, "older backups stay until they expire; "+
			"'chronik backup forget' removes them now, with the recovery points, for "+s.topicsInStore(img, c, e)))
	}
	return all
}

// topicsInStore names the topics whose backups may have the records. A deleted topic may have the name of a later one.
func (s *Service) topicsInStore(img *metadata.Image, c *acl.Client, e *metadata.Erasure) string {
	const most = 20
	var names []string
	others := 0
	for _, t := range e.Topics {
		switch {
		case !slices.ContainsFunc(t.Partitions, func(p metadata.ErasedPartition) bool { return p.RaftGroup != 0 }):
		case len(names) == most || !s.sees(c, t.Name):
			others++
		case img.TopicByID(t.ID) == nil:
			names = append(names, fmt.Sprintf("%s (deleted, id %s)", t.Name, t.ID))
		default:
			names = append(names, fmt.Sprintf("%s (id %s)", t.Name, t.ID))
		}
	}
	if others > 0 {
		names = append(names, fmt.Sprintf("further topics (%d)", others))
	}
	return strings.Join(names, ", ")
}

func (s *Service) whyNotRewritten(
	img *metadata.Image, c *acl.Client, e *metadata.Erasure, replies []peers.Reply[progress],
) string {
	if e.RewrittenAt != 0 {
		return ""
	}
	for _, t := range e.Topics {
		for _, p := range t.Partitions {
			mp := img.Partition(p.RaftGroup)
			if p.Done || mp == nil {
				continue
			}
			problem := ""
			if s.opt.Leaders.Get(p.RaftGroup).Node == 0 {
				problem = "it has no leader"
			}
			for _, r := range replies {
				problem = cmp.Or(problem, r.Answer.Problems[p.RaftGroup])
			}
			if problem != "" && !s.sees(c, t.Name) {
				return "a topic that you may not describe waits; 'chronik health' names it"
			} else if problem != "" {
				return mp.Name() + ": " + problem
			}
		}
	}
	return "the leaders search and rewrite their segments"
}

// unreached returns the places that the cluster cannot check.
func (s *Service) unreached(img *metadata.Image, c *acl.Client, e *metadata.Erasure) (all []api.ErasurePlace) {
	add := func(place, step string) {
		all = append(all, api.ErasurePlace{Place: place, State: api.ErasureNotReached, Detail: step})
	}
	for _, name := range e.LeftOut {
		if !s.sees(c, name) {
			name = "that you may not describe"
		}
		add("the clone "+name, "a user with Read and Delete on it must erase there")
	}
	all = slices.Compact(all)
	var sources []string
	for _, t := range e.Topics {
		if live := img.TopicByID(t.ID); live != nil && live.Mirroring != nil && !t.DeadLetters && e.Origin == "" {
			sources = append(sources, live.Mirroring.Mirror)
		}
	}
	if slices.Sort(sources); len(sources) > 0 {
		add("the source of the mirror "+strings.Join(slices.Compact(sources), ", "), "remove the records there, too")
	}

	add("copies in other topics", "erase there, too; this includes clones of compacted topics, clones of deleted "+
		"clones, and clones from before release 0.11")
	add("consumers, their state and their output topics", "ask the owners of the groups that have read the topics")
	add("other clusters that mirror the topics", "a Chronik mirror imports the erasure, and has its own receipt")
	add("volume snapshots, and disks that have left the cluster", "delete or destroy those from before the erasure")
	if s.opt.HasStore {
		add("backups of deleted topics and of other clusters", "'chronik backup forget' removes them")
		add("records that were removed before release 0.11, in backups", "they may share an object with records "+
			"that are still needed; 'chronik backup forget' removes the topic's earlier backups")
		add("old versions of objects", "with versioning, Object Lock or soft delete, the bucket's own rules must expire them")
	}
	return all
}
