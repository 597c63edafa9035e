package api

// Names of 'chronik probe'. Mirrors leave out its topic because of the underscores.
const (
	ProbeClientID = "chronik-probe"
	ProbeTopic    = "__chronik_probe"
)

// Complaint says that a probe does not reach a node at an address for Kafka clients.
type Complaint struct {
	// Probe is a random name of the probe's process.
	Probe string `json:"probe"`
	// From is the IP address from which the complaint came.
	From string `json:"from"`
	// Address is the advertised address that the probe has tried.
	Address string `json:"address"`
	// FailingMs is how long the probe has reached a majority of the nodes, but not this one.
	FailingMs int64 `json:"failing_ms"`
	// Reached is the number of nodes that the probe reaches.
	Reached int `json:"reached"`
}

// ComplaintReceipt is the response to a Complaint.
type ComplaintReceipt struct {
	// Delivered is false if the node did not take it, for example because it is down.
	Delivered bool `json:"delivered"`
	// Reason says why it was not delivered.
	Reason string `json:"reason,omitempty"`
}

// UnreachedAddress is an address of a node about which probes complain.
type UnreachedAddress struct {
	Address string `json:"address"`
	// Probes has their IP addresses.
	Probes []string `json:"probes"`
	// Seconds is the age of the oldest complaint.
	Seconds int64 `json:"seconds"`
	// Caveat says why this is no safe evidence that clients cannot reach the node. It is empty if the evidence is safe.
	Caveat string `json:"doubt,omitempty"`
}
