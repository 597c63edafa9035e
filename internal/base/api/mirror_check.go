package api

import "time"

// The steps of a migration.
const (
	StepCopy         = "copy"
	StepConsumers    = "consumers"
	StepForward      = "forward"
	StepPromote      = "promote"
	StepCloseSource  = "close-source"
	StepRollbackCopy = "way-back"
)

// MirrorSteps are the steps of a migration in their order.
var MirrorSteps = []string{StepCopy, StepConsumers, StepForward, StepPromote, StepCloseSource, StepRollbackCopy}

// UsualSteps are the steps that every migration has.
var UsualSteps = []string{StepCopy, StepConsumers, StepPromote, StepCloseSource}

// The results of a check.
const (
	CheckNotReady = "not ready"
	CheckUnknown  = "unknown" // something could not be checked
	CheckReady    = "ready"
	CheckDone     = "done" // the topic is promoted, so the step lies behind it
)

// CheckResults has the results of a check, the worst first.
var CheckResults = []string{CheckNotReady, CheckUnknown, CheckReady, CheckDone}

// MirrorCheckRequest asks whether topics of a mirror are ready for a migration.
type MirrorCheckRequest struct {
	// Topics is empty for all that have not failed over.
	Topics []string
	// Steps are those that decide the result. Without any, these are UsualSteps.
	Steps []string
	// AbortOpen: open transactions are no obstacle.
	AbortOpen bool
}

// MirrorCheck says whether topics of a mirror are ready for the steps of a migration.
type MirrorCheck struct {
	Mirror string `json:"mirror"`
	// Result is the worst result of the needed steps. It is never "done".
	Result string         `json:"result"`
	Steps  []CheckedStep  `json:"steps"`
	Topics []CheckedTopic `json:"topics"`
}

// CheckedStep is a step of a migration, for all checked topics together.
type CheckedStep struct {
	Step string `json:"step"`
	// Needed is true if the step counts for the result of the check.
	Needed bool   `json:"needed"`
	Result string `json:"result"`
	// Findings has the worst first.
	Findings []Finding `json:"findings,omitempty"`
}

// Finding is the reason for a result. With the result "ready", it is only a fact that an operator should know.
type Finding struct {
	Result string `json:"result"`
	Text   string `json:"text"`
	// Topics are those that it concerns. Without any, it concerns all.
	Topics []string `json:"topics,omitempty"`
	// Advice says what to do, and Commands do it.
	Advice   string   `json:"advice,omitempty"`
	Commands []string `json:"commands,omitempty"`
}

// CheckedTopic is a topic in a check.
type CheckedTopic struct {
	Topic string `json:"topic"`
	// Result is the worst result of the needed steps. Steps has the result of each step, by its name.
	Result string            `json:"result"`
	Steps  map[string]string `json:"steps"`
	// Bytes is the size of one replica in the source, or -1 if it is unknown. If the topic is Tiered there, it is an
	// estimate that includes the tiers.
	Bytes  int64 `json:"bytes"`
	Tiered bool  `json:"tiered,omitempty"`
	// Producers are those that the source remembers, the newest first. It remembers only idempotent ones.
	Producers []SourceProducer `json:"producers,omitempty"`
}

// SourceProducer is a producer of a topic in the source. The source knows neither its host nor its user.
type SourceProducer struct {
	ID int64 `json:"producer_id"`
	// LastWrite is the timestamp of its last batch. Usually the producer has set it.
	LastWrite time.Time `json:"last_write,omitzero"`
	// OpenTransaction is true if it has one in this topic.
	OpenTransaction bool `json:"open_transaction,omitempty"`
	// TransactionalID is empty if it has none, or the source does not show it. State is the id's state in Kafka's
	// words.
	TransactionalID string `json:"transactional_id,omitempty"`
	State           string `json:"state,omitempty"`
	// Forwarded is true if it has got its id from this cluster, which forwards its writes.
	Forwarded bool `json:"forwarded,omitempty"`
}
