package observe

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/fairshare"
	"chronik/internal/base/metric"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/health"
	"chronik/internal/server/usage"
)

const (
	// A second is busy if requests are queued for busyShare of it, and calm below calmShare.
	busyShare, calmShare = 0.5, 0.25
	// A saturation begins with onsetSeconds busy ones among the last recentSeconds. It ends after recoverySeconds
	// consecutive calm ones, so a short lull does not end it, but a new quota soon does.
	onsetSeconds, recentSeconds, recoverySeconds = 5, 10, 4
	// usersSeconds is the number of the last seconds with a queue whose users are named.
	usersSeconds = 3
	// leastVotes is the number of the last busy seconds in which a resource must have been busy to be named.
	leastVotes = 3
	// maxApplications bounds those that a node names.
	maxApplications = 5
)

// methodSaturation asks a node for its saturation, which may be nil.
var methodSaturation = peers.Method[struct{}, *api.Saturation]{Name: "admin.saturation", Timeout: stateTimeout}

// SaturatedNodes asks all nodes whether they are saturated. It leaves out those that do not say.
func SaturatedNodes(ctx context.Context, self peers.Self) (all []api.Saturation) {
	for _, reply := range methodSaturation.AskAll(ctx, self, struct{}{}) {
		if reply.Err == nil && reply.Answer != nil {
			all = append(all, *reply.Answer)
		}
	}
	slices.SortFunc(all, func(a, b api.Saturation) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

// watchSaturation looks at the scheduler once a second, until ctx ends.
func (v *View) watchSaturation(ctx context.Context) {
	w := &saturationWatch{node: v.Node(), measure: v.resourceUse, lanes: v.opt.Scheduler.Report(), at: time.Now()}
	for range task.Every(ctx, time.Second) {
		w.add(v.opt.Scheduler.Report())
		v.saturation.Store(w.state())
	}
}

// saturationWatch turns the reports of single seconds into a steady judgement.
type saturationWatch struct {
	node    int32
	measure func() *resourceUse

	// These are of the last second. use is nil if little was queued, because then nothing is measured.
	at    time.Time
	lanes fairshare.Report
	use   *resourceUse

	// busy has the last busy seconds, the oldest first, and calmSeconds counts the consecutive calm ones.
	busy        []busySecond
	calmSeconds int
	// queued has the last seconds that were not calm, the oldest first.
	queued []queuedSecond
	// began is zero unless the node is saturated. resource is the one that is named.
	began    time.Time
	resource string
}

type busySecond struct {
	ended    time.Time
	resource string
}

// queuedSecond has those who have used the node in a second that was not calm.
type queuedSecond struct {
	limited      bool
	applications []fairshare.User
	background   []fairshare.User
}

// add takes the report at the end of a second.
func (w *saturationWatch) add(lanes fairshare.Report) {
	now, before, useBefore := time.Now(), w.lanes, w.use
	waited := max(lanes.Writes.Waited-before.Writes.Waited, lanes.Backlog.Waited-before.Backlog.Waited)
	share := waited.Seconds() / now.Sub(w.at).Seconds()
	w.at = now
	w.lanes = lanes

	if share < calmShare {
		w.use = nil
		w.addCalm()
		return
	}

	// Without a limit, writes wait only because those in progress take long.
	writesAreSlow := lanes.Writes.Waited-before.Writes.Waited == waited && !lanes.Writes.Limited
	w.use = w.measure()
	resource := w.use.busyResource(useBefore, writesAreSlow)
	if !writesAreSlow && resource == api.ResourceUnknown { // the wait for a throttle alone shows no lack of capacity
		w.addCalm()
		return
	}

	w.calmSeconds = 0
	w.addUsers(&lanes, &before)
	if share >= busyShare {
		w.addBusy(busySecond{ended: now, resource: resource})
	}
}

func (w *saturationWatch) addUsers(lanes, before *fairshare.Report) {
	second := queuedSecond{
		limited:      lanes.Writes.Limited || lanes.Backlog.Limited,
		applications: slices.Concat(lanes.Writes.Users, lanes.Requests.Users, lanes.Backlog.Users),
	}
	// Background work that never has to wait does not delay the clients.
	if lanes.Background.Waited > before.Background.Waited {
		second.background = lanes.Background.Users
	}
	w.queued = append(w.queued[max(len(w.queued)-usersSeconds+1, 0):], second)
}

func (w *saturationWatch) addCalm() {
	w.calmSeconds++
	if w.calmSeconds == recoverySeconds {
		w.busy = nil
		w.queued = nil
		w.began = time.Time{}
		w.resource = ""
	}
}

func (w *saturationWatch) addBusy(second busySecond) {
	w.busy = append(w.busy[max(len(w.busy)-recentSeconds+1, 0):], second)
	if w.began.IsZero() && len(w.busy) >= onsetSeconds {
		if first := w.busy[len(w.busy)-onsetSeconds].ended; second.ended.Sub(first) < recentSeconds*time.Second {
			w.began = first.Add(-time.Second)
		}
	}

	// The resource that is named stays until another one has more votes.
	votes := map[string]int{}
	for _, s := range w.busy {
		votes[s.resource]++
	}
	delete(votes, api.ResourceUnknown)
	if votes[w.resource] == 0 {
		w.resource = api.ResourceUnknown
	}
	for _, resource := range api.Resources {
		if votes[resource] >= leastVotes && votes[resource] > votes[w.resource] {
			w.resource = resource
		}
	}
}

// state describes the last seconds, or returns nil if the node is not saturated.
func (w *saturationWatch) state() *api.Saturation {
	if w.began.IsZero() {
		return nil
	}
	lasted := w.busy[len(w.busy)-1].ended.Sub(w.began)
	s := &api.Saturation{Node: w.node, Resource: w.resource, Seconds: int64(lasted.Round(time.Second).Seconds())}

	var shares []api.ApplicationShare
	for _, second := range w.queued {
		s.Limited = s.Limited || second.limited
		for _, u := range second.applications {
			user := cmp.Or(usage.Shortened(u.User), api.AnonymousUser)
			shares = append(shares, api.ApplicationShare{User: user, ClientID: u.ClientID, Share: u.Share})
		}
		for _, u := range second.background {
			s.Background = append(s.Background, u.Work)
		}
	}
	s.Applications = health.LargestShares(shares, len(w.queued), maxApplications)
	slices.Sort(s.Background)
	s.Background = slices.Compact(s.Background)
	return s
}

// collectScheduler writes the metrics of the scheduler's lanes, and the saturation.
func (v *View) collectScheduler(ch chan<- prometheus.Metric) {
	r := v.opt.Scheduler.Report()
	for name, lane := range map[string]fairshare.LaneReport{
		"writes": r.Writes, "requests": r.Requests, "backlog": r.Backlog, "background": r.Background,
	} {
		metric.Counter(ch, "chronik_scheduler_waiting_seconds_total{lane}", "Time in which at least one request was "+
			"queued, by lane: writes, requests, backlog or background.", lane.Waited.Seconds(), name)
		metric.Gauge(ch, "chronik_scheduler_waiting_requests{lane}", "Requests that are queued in a lane.",
			lane.Waiting, name)
		metric.Gauge(ch, "chronik_scheduler_limited{lane}", "1 while a lane is held back, so that producers stay fast.",
			metric.Bool(lane.Limited), name)
	}

	s := v.saturation.Load()
	for _, resource := range api.Resources {
		metric.Gauge(ch, "chronik_scheduler_saturated{resource}", "1 while this node is saturated, by the busy "+
			"resource: cpu, disk, replication or unknown.", metric.Bool(s != nil && s.Resource == resource), resource)
	}
}
