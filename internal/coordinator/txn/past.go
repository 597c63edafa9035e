package txn

// Outcomes returns the ids whose last transaction is decided. A restore aborts all other transactions, as the
// coordinator would (moveTo, Ask).
func (m *StateMachine) Outcomes() []*Txn {
	var decided []*Txn
	for t := range m.view().all() {
		if !t.Number.IsZero() && t.Phase != PhaseOpen {
			decided = append(decided, t)
		}
	}
	return decided
}
