package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cluster/feature"
)

// State is what the decisions need to know about a cluster.
type State struct {
	Now   time.Time
	Nodes []api.NodeRelease
	Hold  *feature.Hold
	// Stored is the cluster version in the metadata, or 0.
	Stored feature.Version
}

// A Decision changes the hold of a State. It is State.Keep, or a result of HoldAt or Finalize.
type Decision func(*State) (changed bool, _ error)

// Decide makes a decision, stores the hold if it has changed, and returns the state after that.
func (s *State) Decide(decide Decision, dryRun bool, store func(*feature.Hold) error) (api.Upgrade, error) {
	changed, err := decide(s)
	if changed && !dryRun {
		err = store(s.Hold)
	}
	if err != nil {
		return api.Upgrade{}, err
	}

	// The command that stores or ends a hold also sets the version.
	switch {
	case !changed:
	case s.Hold == nil:
		s.Stored = feature.Latest
	default:
		s.Stored = s.Hold.Version
	}

	u := s.describe()
	u.Changed, u.DryRun = changed, dryRun
	return u, nil
}

// Keep changes nothing.
func (s *State) Keep() (changed bool, _ error) { return false, nil }

// HoldAt returns the decision that holds the cluster at a release. With "", that is the oldest one that a node runs.
func HoldAt(release string) Decision {
	return func(s *State) (bool, error) {
		if release == "" {
			return s.hold(feature.Latest)
		}
		limit, ok := feature.OfRelease(release)
		if !ok {
			return false, api.Errorf(api.ErrInput, "a cluster cannot be held at release %q; the releases are %s",
				release, holdableReleases())
		}
		return s.hold(limit)
	}
}

func holdableReleases() string {
	var all []string
	for v := feature.OldestPeer; v <= feature.Latest; v++ {
		all = append(all, v.Releases()...)
	}
	return strings.Join(all, ", ")
}

// hold sets s.Hold to at most limit, unless the present one promises as much.
func (s *State) hold(limit feature.Version) (changed bool, _ error) {
	if !promisesMore(&feature.Hold{Version: feature.OldestPeer}, s.Hold) {
		return false, nil // so the command can be repeated while a node is away
	}
	if err := s.checkResponses(); err != nil {
		return false, err
	}

	oldest, newest := s.versionRange()
	next := &feature.Hold{Version: min(oldest, limit), Since: s.Now.Truncate(time.Second).UTC()}

	written := s.Stored
	if s.Hold == nil {
		written = max(written, oldest) // the version may be raised at any moment, also before this hold is stored
	}
	next.Late = next.Version < written
	if s.Hold != nil && s.Hold.Late && next.Version < newest {
		next.Late = true // until all nodes run that release, which shows that it reads the data
	}

	if !promisesMore(next, s.Hold) {
		return false, nil
	}
	s.Hold = next
	return true, nil
}

func promisesMore(next, present *feature.Hold) bool {
	switch {
	case present == nil:
		return true
	case next.Version != present.Version:
		return next.Version < present.Version
	}
	return present.Late && !next.Late
}

// Finalize returns the decision that ends the hold. Unless withoutUpgrade is set, the nodes must have been upgraded.
func Finalize(withoutUpgrade bool) Decision {
	return func(s *State) (bool, error) { return s.finalize(withoutUpgrade) }
}

// CheckUpgraded refuses to end a hold while all nodes still run the release at which it holds them.
func CheckUpgraded(u api.Upgrade) error {
	if u.Hold == nil {
		return nil
	}
	held, known := feature.OfRelease(u.Hold.Release)
	mayBeUpgraded := func(n api.NodeRelease) bool { return n.Error != "" || feature.Version(n.Generation) > held }
	if !known || slices.ContainsFunc(u.Nodes, mayBeUpgraded) {
		return nil
	}
	return hint.With(api.Errorf(api.ErrRefused, "no node runs a release with newer formats than %s yet, and without "+
		"the hold that upgrade would have no simple rollback", u.Hold.Release),
		"upgrade the nodes first; if you have given up the upgrade, or it was a patch release, add --without-upgrade, "+
			"or without_upgrade=true in the admin API")
}

// finalize removes s.Hold.
func (s *State) finalize(withoutUpgrade bool) (changed bool, _ error) {
	if s.Hold == nil && len(s.below(feature.Latest)) == 0 {
		return false, nil // so the command can be repeated while a node is away
	}
	if err := s.checkResponses(); err != nil {
		return false, err
	}
	_, newest := s.versionRange()
	if older := s.below(max(newest, feature.Latest)); len(older) > 0 {
		return false, api.Errorf(api.ErrRefused, "nodes %v run an older release; upgrade them first", older)
	}
	if err := CheckUpgraded(s.describe()); err != nil && !withoutUpgrade {
		return false, err
	}

	changed = s.Hold != nil
	s.Hold = nil
	return changed, nil
}

func (s *State) checkResponses() error {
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

// versionRange returns the lowest and the highest version that the nodes support. There must be a node.
func (s *State) versionRange() (oldest, newest feature.Version) {
	var all []feature.Version
	for _, n := range s.Nodes {
		all = append(all, feature.Version(n.Generation))
	}
	return slices.Min(all), slices.Max(all)
}

// below returns the nodes that have responded and lack a version.
func (s *State) below(v feature.Version) (nodes []int32) {
	for _, n := range s.Nodes {
		if n.Error == "" && feature.Version(n.Generation) < v {
			nodes = append(nodes, n.Node)
		}
	}
	return nodes
}

// describe returns the state for operators.
func (s *State) describe() api.Upgrade {
	const conditions = "the conditions in docs/reference/downgrades.md"
	u := api.Upgrade{Nodes: s.Nodes, Hold: DescribeHold(s.Hold, s.Now)}
	u.ClusterVersion = int(max(s.Stored, feature.Base.Since()))
	previous := (feature.Latest - 1).Release()
	switch {
	case s.Hold == nil && s.Stored < feature.Latest:
		u.Text = "new formats begin by themselves when all nodes are upgraded and respond. 'chronik cluster " +
			"upgrade hold' prevents that. If all nodes were upgraded before, new formats may exist already: see " +
			conditions
	case s.Hold == nil:
		u.Text = fmt.Sprintf("the nodes cannot be downgraded to %s now, because the cluster has the formats of %s. "+
			"See %s", previous, s.Stored.Release(), conditions)
	case s.Hold.Version < feature.OldestPeer:
		u.CanGoBackTo = u.Hold.Release
		u.Text = fmt.Sprintf("the hold began at %s, but this release allows no downgrade below %s. Each node can be "+
			"downgraded to %[2]s until 'chronik cluster upgrade finalize'", s.Hold.Version.Release(), u.Hold.Release)
	case s.Hold.Late:
		u.Text = fmt.Sprintf("newer formats were written before the hold. The nodes can be downgraded to %s if you have "+
			"run 'chronik snapshot create' since it began, under %s", u.Hold.Release, conditions)
	case s.Hold.Version >= feature.Latest:
		u.CanGoBackTo = u.Hold.Release
		u.Text = fmt.Sprintf("the hold is for the next upgrade, after which the nodes can be downgraded to %s. It "+
			"does not allow a downgrade to %s", u.Hold.Release, previous)
	default:
		u.CanGoBackTo = u.Hold.Release
		u.Text = fmt.Sprintf("each node can be downgraded to %s until 'chronik cluster upgrade finalize'",
			u.Hold.Release)
	}
	return u
}

// DescribeHold returns nil for nil.
func DescribeHold(h *feature.Hold, now time.Time) *api.UpgradeHold {
	if h == nil {
		return nil
	}
	return &api.UpgradeHold{
		Release: max(h.Version, feature.OldestPeer).Release(), // this release keeps no older formats
		Since:   h.Since, Seconds: max(1, int64(now.Sub(h.Since).Seconds())), Late: h.Late,
	}
}
