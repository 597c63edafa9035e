package txn

import "chronik/internal/storage/txnmarker"

// Committed returns the transactions whose commit the state remembers. A restore aborts all others, as the coordinator
// would (moveTo, Ask).
func (m *StateMachine) Committed() []txnmarker.Number {
	var committed []txnmarker.Number
	for t := range m.view().all() {
		if t.Committed && t.Phase != PhaseOpen {
			committed = append(committed, t.Number)
		}
	}
	return committed
}
