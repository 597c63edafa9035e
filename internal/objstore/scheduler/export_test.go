package scheduler

// The intervals for which the tests wait.
const (
	PromptEvery = promptEvery
	FirstWithin = firstWithin
	LookEvery   = lookEvery
	ShortHold   = shortHold
	CleanEvery  = cleanEvery
	MarksEvery  = marksEvery
	AuditEvery  = auditEvery
)
