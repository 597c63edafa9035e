package txn

import "chronik/internal/ticket"

// Committed returns the transactions whose commit the state remembers. A restore aborts all others, as the coordinator
// would (moveTo, Ask).
func (m *StateMachine) Committed() []ticket.Number {
	var committed []ticket.Number
	for t := range m.view().all() {
		if t.Committed && t.Phase != PhaseOpen {
			committed = append(committed, t.Number)
		}
	}
	return committed
}
