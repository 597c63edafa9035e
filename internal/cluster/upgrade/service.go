package upgrade

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

// methodRelease asks a node for its release. It answers when its metadata has reached an index.
var methodRelease = peers.Method[releaseRequest, api.NodeRelease]{Name: "upgrade.release", Timeout: 5 * time.Second}

type releaseRequest struct {
	Index ident.Index `json:"index,omitempty"`
}

// Service answers the operator's requests. It has no state.
type Service struct {
	peers.Self
	Version string
	// Applies reports whether a connected node applies this generation of entries.
	Applies func(node ident.NodeID, entries int) bool
}

// AddMethods adds the method that other nodes call.
func (s Service) AddMethods(m peers.Methods) {
	methodRelease.Handle(m, func(ctx context.Context, req releaseRequest) (api.NodeRelease, error) {
		_, err := s.Metadata.WaitFor(ctx, req.Index)
		return api.NodeRelease{Version: s.Version, Generation: membership.KnownEntries}, err
	})
}

// Decide carries out a decision. The nodes that answer obey it when Decide returns.
func (s Service) Decide(ctx context.Context, decide Decision, dryRun bool) (api.Upgrade, error) {
	if err := s.ReadMetadata(ctx); err != nil {
		return api.Upgrade{}, api.Mark(fmt.Errorf("read the metadata: %w", err), api.ErrUnavailable)
	}
	nodes := s.releases(ctx)
	img := s.Metadata.Image()
	state := State{Now: s.Wall(), Nodes: nodes, Hold: img.UpgradeHold(), NewestFormat: img.HasNewestFormat()}
	return state.Decide(decide, dryRun, func(c metadata.QuotaChange) error { return s.store(ctx, c) })
}

func (s Service) releases(ctx context.Context) (nodes []api.NodeRelease) {
	for _, r := range methodRelease.AskAll(ctx, s.Self, releaseRequest{}) {
		n := r.Answer
		n.Node = int32(r.Node)
		switch {
		case r.Err == nil:
		case !errors.Is(r.Err, peers.ErrOldRelease):
			n.Error = r.Err.Error()
		case s.Applies(r.Node, metadata.OldestHold):
			n.Version, n.Generation = OldestRelease, metadata.OldestHold
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func (s Service) store(ctx context.Context, c metadata.QuotaChange) error {
	res, err := s.Submit(ctx, &metadata.AlterQuotas{Quotas: []metadata.QuotaChange{c}})
	if err != nil {
		return api.Mark(err, api.ErrUnavailable)
	}
	if altered, ok := res.(*metadata.AlterQuotasResult); ok && altered.Errs[0] != nil {
		return api.Errorf(api.ErrRefused, "the hold is stored as a quota, and there is no capacity for one: %v",
			altered.Errs[0])
	}
	// A node that does not answer learns of the change like of any other one.
	methodRelease.AskAll(ctx, s.Self, releaseRequest{Index: s.Metadata.Image().Index})
	return nil
}
