package upgrade

import (
	"context"
	"fmt"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

// methodRelease asks a node for its release. It responds when its metadata has reached an index.
var methodRelease = peers.Method[releaseRequest, api.NodeRelease]{Name: "upgrade.release", Timeout: 5 * time.Second}

type releaseRequest struct {
	Index ident.Index `json:"index,omitempty"`
}

// Service raises the cluster version, and serves the operator's requests. It has no state.
type Service struct {
	peers.Self
	// Version is the name of this node's release.
	Version string
	// CheckFiles returns an error unless the files of all nodes have the stored cluster settings.
	CheckFiles func(context.Context) error
}

// AddMethods adds the method that other nodes call.
func (s Service) AddMethods(m peers.Methods) {
	methodRelease.Handle(m, func(ctx context.Context, req releaseRequest) (api.NodeRelease, error) {
		_, err := s.Metadata.WaitFor(ctx, req.Index)
		return api.NodeRelease{Version: s.Version, Generation: int(feature.Latest)}, err
	})
}

// Run raises the cluster version after the last node's upgrade, unless there is a hold. It returns when ctx ends.
func (s Service) Run(ctx context.Context) {
	s.Jobs.Run(ctx, jobs.Job{
		Name: "raise-cluster-version", Do: s.raise, While: s.LeadsMetadata, Every: time.Second, Needs: jobs.Majority,
		Failure: "the cluster version is not raised yet", Severity: jobs.Minor,
	})
}

func (s Service) raise(ctx context.Context) error {
	// Usually the metadata and the Hellos show that there is nothing to do, and no node is asked.
	img := s.Metadata.Image()
	next := max(img.ClusterVersion.Version+1, feature.OldestPeer)
	if next > feature.Latest || img.UpgradeHold() != nil || len(s.Features.OlderNodes(next)) > 0 {
		return nil
	}

	// A node that does not respond may come back with an older release, so the version waits for it.
	state := State{Nodes: s.releases(ctx, img)}
	if responded := state.checkResponses() == nil; !responded || len(state.below(next)) > 0 {
		return nil
	}

	oldest, _ := state.versionRange()
	version := metadata.ClusterVersion{Version: min(oldest, feature.Latest)}
	_, err := s.Submit(ctx, &metadata.SetClusterVersion{ClusterVersion: version, Nodes: img.Nodes(), Automatic: true})
	if err == nil && s.Metadata.Image().ClusterVersion == version {
		s.Log.Info("raised the cluster version", "version", int(version.Version))
	}
	return err
}

// Decide carries out a decision. The nodes that respond obey it when Decide returns.
func (s Service) Decide(ctx context.Context, decide Decision, dryRun bool) (api.Upgrade, error) {
	if err := s.ReadMetadata(ctx); err != nil {
		return api.Upgrade{}, api.Mark(fmt.Errorf("read the metadata: %w", err), api.ErrUnavailable)
	}

	img := s.Metadata.Image()
	state := State{Now: s.Wall(), Nodes: s.releases(ctx, img), Hold: img.UpgradeHold(), Stored: img.ClusterVersion.Version}
	checked := func(state *State) (changed bool, err error) {
		// Without the stored settings the files hold again, and a missing line could delete records.
		changed, err = decide(state)
		if changed && state.Hold != nil && !state.Hold.Version.Supports(feature.ClusterSettings) {
			err = s.CheckFiles(ctx)
		}
		return changed && err == nil, err
	}
	return state.Decide(checked, dryRun, func(hold *feature.Hold) error {
		version := metadata.ClusterVersion{Version: feature.Latest}
		if hold != nil {
			version = metadata.HeldAt(hold)
		}
		if _, err := s.Submit(ctx, &metadata.SetClusterVersion{ClusterVersion: version, Nodes: img.Nodes()}); err != nil {
			return api.Mark(err, api.ErrUnavailable)
		}

		// A node that does not respond learns of the change like of any other one.
		methodRelease.AskAll(ctx, s.Self, releaseRequest{Index: s.Metadata.Image().Index})
		return nil
	})
}

// releases asks the nodes of an Image for their releases.
func (s Service) releases(ctx context.Context, img *metadata.Image) (nodes []api.NodeRelease) {
	for _, r := range methodRelease.AskEach(ctx, s.Self, img.Nodes(), releaseRequest{}) {
		n := r.Answer
		n.Node = int32(r.Node)
		if r.Err != nil {
			n.Error = r.Err.Error()
		}
		nodes = append(nodes, n)
	}
	return nodes
}
