package api

// Degradation describes a degraded node: one that has a gray failure and still runs.
type Degradation struct {
	// Cause is disk_stalled, disk_slow, network_stalled, network_slow, process_slow, clients_cut_off or flapping.
	// A flapping node has had repeated outages. It is not demoted, but it gets its leaderships back late.
	Cause string `json:"cause"`
	// Text has the evidence, such as "its disk has not finished a write for 12 s".
	Text string `json:"text"`
	// Demoted: the node hands over its leaderships.
	Demoted bool `json:"demoted"`
	// KeptBecause says why it does not: like_others, busy, no_comparison, limit or setting.
	KeptBecause string `json:"kept_because,omitempty"`
	// RecoverySeconds is set after the degradation has ended. It is the time until the node may lead again.
	RecoverySeconds int `json:"recovery_seconds,omitempty"`
	// Since is when the node found this cause. It is absent if the finding does not count.
	Since Onset `json:"since,omitzero"`
}

// Stalled reports whether the node's disk or network stands still now, even if it is not demoted. s may be nil.
func (s *Degradation) Stalled() bool {
	return s != nil && s.RecoverySeconds == 0 && (s.Cause == DiskStalled || s.Cause == NetworkStalled)
}

// Values of Degradation.Cause.
const (
	DiskStalled    = "disk_stalled"
	DiskSlow       = "disk_slow"
	NetworkStalled = "network_stalled"
	NetworkSlow    = "network_slow"
	ProcessSlow    = "process_slow"
	ClientsCutOff  = "clients_cut_off"
	Flapping       = "flapping"
)

// DegradationCauses has the values of Degradation.Cause for which a node is demoted.
var DegradationCauses = []string{DiskStalled, DiskSlow, NetworkStalled, NetworkSlow, ProcessSlow, ClientsCutOff}

// Values of Degradation.KeptBecause.
const (
	KeptLikeOthers        = "like_others"   // no majority of the nodes is much better
	KeptBusy              = "busy"          // it works much more than the others, or for a rejoin
	KeptWithoutComparison = "no_comparison" // too few other nodes report
	KeptByLimit           = "limit"         // other nodes are demoted, and half of the nodes never are
	KeptBySetting         = "setting"       // cluster.demote_sick_nodes is off
)
