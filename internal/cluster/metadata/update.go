package metadata

// UpdateReplicas has many reports and requests for replacements in one entry. Each has the same effect as in an entry
// of its own: one may be refused and the next accepted. Result: *UpdateReplicasResult.
type UpdateReplicas struct {
	Reports      []ReportMembership `json:"reports,omitempty"`
	Replacements []ReplaceReplica   `json:"replacements,omitempty"`
}

// Kind implements Command.
func (*UpdateReplicas) Kind() string { return "update_replicas" }

// UpdateReplicasResult answers UpdateReplicas.
type UpdateReplicasResult struct {
	// Errors has an element for each report, and then one for each replacement. It is nil if that was accepted.
	Errors []*Error `json:"errors"`
}

func (w *work) updateReplicas(c *UpdateReplicas) *UpdateReplicasResult {
	res := &UpdateReplicasResult{}
	for i := range c.Reports {
		_, err := w.reportMembership(&c.Reports[i])
		res.Errors = append(res.Errors, err)
	}
	for i := range c.Replacements {
		_, err := w.replaceReplica(&c.Replacements[i])
		res.Errors = append(res.Errors, err)
	}
	return res
}
