package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/metadata"
)

// OldestRelease is the release with the generation metadata.OldestHold.
const OldestRelease = "0.6.1"

// releases has the first release of each generation of entries at which a cluster can be held.
var releases = map[int]string{metadata.OldestHold: OldestRelease, 14: "0.7"}

func releaseOf(entries int) string { return cmp.Or(releases[entries], "a later release") }

// State is what the decisions need to know about a cluster.
type State struct {
	Now   time.Time
	Nodes []api.NodeRelease
	Hold  *metadata.UpgradeHold
	// NewestFormat is metadata.Image.HasNewestFormat.
	NewestFormat bool
}

// Begin sets s.Hold, unless the present one promises as much.
func (s *State) Begin() (changed bool, _ error) {
	if !promisesMore(&metadata.UpgradeHold{Entries: metadata.OldestHold}, s.Hold) {
		return false, nil // so the command can be repeated while a node is away
	}
	if err := s.checkAnswers(); err != nil {
		return false, err
	}
	if older := s.below(metadata.OldestHold); len(older) > 0 {
		return false, api.Errorf(api.ErrRefused, "nodes %v run a release before %s, at which a cluster cannot be "+
			"held; upgrade them to %[2]s first", older, OldestRelease)
	}
	oldest, newest := s.generations()
	next := &metadata.UpgradeHold{Entries: oldest, Since: s.Now.Truncate(time.Second).UTC(), Late: oldest < newest}
	if !promisesMore(next, s.Hold) {
		return false, nil
	}
	s.Hold = next
	return true, nil
}

func promisesMore(next, present *metadata.UpgradeHold) bool {
	switch {
	case present == nil:
		return true
	case next.Entries != present.Entries:
		return next.Entries < present.Entries
	}
	return present.Late && !next.Late
}

// Finalize removes s.Hold.
func (s *State) Finalize() (changed bool, _ error) {
	if s.Hold == nil && len(s.below(membership.KnownEntries)) == 0 {
		return false, nil // so the command can be repeated while a node is away
	}
	if err := s.checkAnswers(); err != nil {
		return false, err
	}
	_, newest := s.generations()
	if older := s.below(max(newest, membership.KnownEntries)); len(older) > 0 {
		return false, api.Errorf(api.ErrRefused, "nodes %v run an older release; upgrade them first", older)
	}
	changed = s.Hold != nil
	s.Hold = nil
	return changed, nil
}

func (s *State) checkAnswers() error {
	if len(s.Nodes) == 0 {
		return api.Errorf(api.ErrUnavailable, "the nodes of the cluster are not known yet")
	}
	for _, n := range s.Nodes {
		if n.Error != "" {
			return api.Errorf(api.ErrRefused, "the release of node %d is not known (%s); start that node, or remove "+
				"it from the cluster", n.Node, n.Error)
		}
	}
	return nil
}

// generations returns the lowest and the highest generation of the nodes. There must be one.
func (s *State) generations() (oldest, newest int) {
	var all []int
	for _, n := range s.Nodes {
		all = append(all, n.Generation)
	}
	return slices.Min(all), slices.Max(all)
}

// below returns the nodes that have answered and lack a generation.
func (s *State) below(generation int) (nodes []int32) {
	for _, n := range s.Nodes {
		if n.Error == "" && n.Generation < generation {
			nodes = append(nodes, n.Node)
		}
	}
	return nodes
}

// Describe returns the state for operators.
func (s *State) Describe() api.Upgrade {
	u := api.Upgrade{Nodes: s.Nodes, Hold: DescribeHold(s.Hold, s.Now)}
	previous := releaseOf(membership.KnownEntries - 1)
	const conditions = "the conditions in docs/reference/downgrades.md"
	switch {
	case s.Hold != nil && s.Hold.Entries >= membership.KnownEntries && !s.Hold.Late:
		u.CanGoBackTo = u.Hold.Release
		u.Text = fmt.Sprintf("the hold is for the next upgrade, after which the nodes can be downgraded to %s. It "+
			"does not allow a downgrade to %s", u.Hold.Release, previous)
	case s.NewestFormat:
		u.Text = fmt.Sprintf("the nodes cannot be downgraded to %s now, because the metadata has a "+
			"newer format. See %s", previous, conditions)
	case s.Hold == nil && len(s.below(membership.KnownEntries)) > 0:
		u.Text = "new formats begin by themselves when the last node is upgraded. 'chronik cluster upgrade hold' " +
			"prevents that. If all nodes were upgraded before, new formats may exist already: see " + conditions
	case s.Hold == nil:
		u.Text = fmt.Sprintf("new formats may have been written. The nodes can be downgraded to %s only under %s",
			previous, conditions)
	case s.Hold.Late:
		u.Text = fmt.Sprintf("the hold began after the upgrade of a node. The nodes can be downgraded to %s if a "+
			"node of that release was connected all the time until then. Otherwise see %s", u.Hold.Release, conditions)
	default:
		u.CanGoBackTo = u.Hold.Release
		u.Text = fmt.Sprintf("each node can be downgraded to %s until 'chronik cluster upgrade finalize'",
			u.Hold.Release)
	}
	return u
}

// DescribeHold returns nil for nil.
func DescribeHold(h *metadata.UpgradeHold, now time.Time) *api.UpgradeHold {
	if h == nil {
		return nil
	}
	return &api.UpgradeHold{
		Release: releaseOf(h.Entries), Since: h.Since, Seconds: max(1, int64(now.Sub(h.Since).Seconds())), Late: h.Late,
	}
}

// A Decision is State.Begin, State.Finalize or State.Keep.
type Decision func(*State) (changed bool, _ error)

// Keep changes nothing.
func (s *State) Keep() (changed bool, _ error) { return false, nil }

// Decide makes a decision, stores the hold if it has changed, and returns the state after that.
func (s *State) Decide(decide Decision, dryRun bool, store func(metadata.QuotaChange) error) (api.Upgrade, error) {
	changed, err := decide(s)
	if changed && !dryRun {
		err = store(s.Hold.AsQuota())
	}
	if err != nil {
		return api.Upgrade{}, err
	}
	u := s.Describe()
	u.Changed, u.DryRun = changed, dryRun
	return u, nil
}
