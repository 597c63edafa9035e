package link

// Finding is a fact about a mirror with its judgment. Plans, checks, warnings, the status and the cluster's health all
// show findings, so that each fact is judged in one place.
type Finding struct {
	Text string
	// Topics are those that it concerns. Without any, it concerns all.
	Topics []string
	// Step is the step of a takeover that it hinders, unless the question has named that. Result is what a check says.
	Step, Result string
	// Advice says what to do, and Commands do it.
	Advice   string
	Commands []string
	// Refusal is the answer to a request that needs the step. If it is nil, the request only gets a warning.
	Refusal error
	// Alarm is true if the cluster is not healthy. The other fields are those of its api.MirrorProblem.
	Alarm       bool
	Kind, Group string
	Urgency     int
}

// String returns the text with the topics.
func (f Finding) String() string {
	if len(f.Topics) == 0 {
		return f.Text
	}
	return f.Text + ": " + List(f.Topics)
}

// Findings is a list of findings.
type Findings []Finding

// Texts returns each finding as a sentence.
func (all Findings) Texts() (texts []string) {
	for _, f := range all {
		texts = append(texts, f.String())
	}
	return texts
}

// Warnings returns the warnings for a request, or the first reason to refuse it.
func (all Findings) Warnings() ([]string, error) {
	for _, f := range all {
		if f.Refusal != nil {
			return nil, f.Refusal
		}
	}
	return all.Texts(), nil
}
