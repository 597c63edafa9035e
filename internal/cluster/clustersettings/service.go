package clustersettings

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

// methodFile asks a node for the cluster settings that its file names.
var methodFile = peers.Method[struct{}, fileAnswer]{Name: "settings.file", Timeout: 2 * time.Second}

type fileAnswer struct {
	Values config.ClusterValues `json:"values"`
}

const (
	// compareEvery is the time after which a node that was connected, but did not respond, is asked again.
	compareEvery = 30 * time.Second
	// storeTimeout bounds how long a start waits for a change of the settings.
	storeTimeout = 5 * time.Second
)

// Service keeps the cluster settings of one node up to date.
type Service struct {
	self peers.Self
	own  config.ClusterValues
	wake task.Signal
	// known has the last file of each node, also of one that is down now. Only compare uses it.
	known map[ident.NodeID]config.ClusterValues
}

// New returns the Service of a node whose file names these values.
func New(self peers.Self, own config.ClusterValues) *Service {
	s := &Service{self: self, own: own, known: map[ident.NodeID]config.ClusterValues{}}
	methodFile.Handle(self.Methods, func(context.Context, struct{}) (fileAnswer, error) { return fileAnswer{own}, nil })
	return s
}

// Start compares the files once, and logs where this node's differs from the values in force. The Image must have been
// current. If this node is the last one with a new value, that value is usually in force when Start returns.
func (s *Service) Start(ctx context.Context) error {
	_ = s.compare(ctx) // Run repeats it, and reports a failure

	for _, d := range s.Differences() {
		file := d.File
		if d.Missing {
			file = "no line"
		}
		s.self.Log.Warn("the file of this node differs from a cluster setting, and the value in force holds",
			"setting", d.Name, "in_force", d.InForce, "in_file", file,
			"hint", "a value changes when the files of all nodes name the new one: see 'chronik cluster settings'")
	}
	return ctx.Err()
}

// CompareSoon is called when a node has connected. It may have restarted with another file.
func (s *Service) CompareSoon() { s.wake.Notify() }

// Run compares the files until ctx ends. It follows Start.
func (s *Service) Run(ctx context.Context) {
	defer s.self.Metadata.Watch(s.noteChange)()
	s.self.Jobs.Run(ctx, jobs.Job{
		Name: "store-cluster-settings", Do: s.compare, Every: compareEvery, Retry: time.Second, MaxRetry: compareEvery,
		Wake:    []jobs.Event{s.wake.Wait},
		Failure: "new cluster settings are not stored yet", Severity: jobs.Minor, Needs: jobs.Majority,
	})
}

func (s *Service) noteChange(old, cur *metadata.Image) {
	_, before := old.StoredSettings()
	_, now := cur.StoredSettings()
	if before != now || old.ClusterVersion != cur.ClusterVersion ||
		!slices.Equal(old.SettingsNodes(), cur.SettingsNodes()) {
		s.wake.Notify()
	}

	if before == now || before == 0 {
		return
	}
	was, is := old.ClusterSettings().Named(), cur.ClusterSettings().Named()
	for _, name := range config.ClusterSettingNames() {
		if was.Of(name) != is.Of(name) {
			s.self.Log.Info("a cluster setting has changed", "setting", name, "was", was.Of(name), "in_force", is.Of(name))
		}
	}
}

// compare asks all nodes for their files, and stores what follows from these.
func (s *Service) compare(ctx context.Context) error {
	img := s.self.Metadata.Image()
	nodes := img.SettingsNodes()
	files, silent := s.askFiles(ctx, nodes)

	maps.DeleteFunc(s.known, func(node ident.NodeID, _ config.ClusterValues) bool { return !slices.Contains(nodes, node) })
	maps.Copy(s.known, files)
	s.known[s.self.Node] = s.own
	all := slices.Collect(maps.Values(s.known))
	safest := config.Safest(all)

	// This comes last, so that a start lets nothing expire by a value that it is about to replace.
	defer s.self.Metadata.SetInterimSettings(safest)

	// A node that does not respond may come back with any file.
	if len(silent) > 0 || !s.self.Features.Supports(feature.ClusterSettings) {
		return nil
	}
	next := safest
	stored, index := img.StoredSettings()
	if index != 0 {
		if next, _ = stored.Updated(all); maps.Equal(next, stored) {
			return nil
		}
	}

	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	_, err := s.self.Submit(ctx, &metadata.SetClusterSettings{Values: next, Replaces: index, Nodes: nodes})
	return err
}

// askFiles returns the files of the nodes that respond, and for each other node the reason why it does not.
func (s *Service) askFiles(
	ctx context.Context, nodes []ident.NodeID,
) (files map[ident.NodeID]config.ClusterValues, silent map[ident.NodeID]error) {
	files, silent = map[ident.NodeID]config.ClusterValues{}, map[ident.NodeID]error{}
	for _, r := range methodFile.AskEach(ctx, s.self, nodes, struct{}{}) {
		parsed, invalid := r.Answer.Values.Parse()
		switch {
		case errors.Is(r.Err, peers.ErrNotConnected):
			silent[r.Node] = errors.New("it is down or unreachable")
		case r.Err != nil:
			silent[r.Node] = r.Err
		case invalid != nil:
			silent[r.Node] = invalid
		default:
			files[r.Node] = parsed.Named()
		}
	}
	return files, silent
}
