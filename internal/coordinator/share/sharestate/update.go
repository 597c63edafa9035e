package sharestate

import "chronik/internal/base/ident"

// Kind is the kind of an Update.
type Kind uint8

const (
	// Open asks whether Member belongs to the group, and for the State unless it has Number. If there is none, and
	// Offset is not negative, it begins there (rule Q4).
	Open Kind = 1
	// Restart makes the State with Number begin anew at Offset (rule Q8). It is answered like Open.
	Restart Kind = 2
	// Write merges Runs into the State with Number, and finishes the offsets below Offset (rule Q7).
	Write Kind = 3
	// Reset makes the State begin anew at Offset, for an operator.
	Reset Kind = 4
	// Delete deletes the State, for an operator or because the partition is gone.
	Delete Kind = 5
	// Read asks for the State, without a member (rule Q12). It has the number 0.
	Read Kind = 6
	// writeFailedRecords is the encoding of a Write with failed records (rule Q14).
	writeFailedRecords Kind = 7
)

// Update is a request to a shard about the share-partition state of one share group in one partition. Leaders of
// partitions send the kinds up to Write, and Read.
type Update struct {
	Kind      Kind
	Group     string
	Partition ident.RaftGroupID
	Member    string // of Open and Restart
	Number    uint64
	Offset    int64
	Runs      []Run // of Write
}

// Apply returns the State after the update, which is in the entry with this index. nil stands for no State. The result
// is p itself if the update is refused or has no effect. The caller checks the members of the group.
func (p *State) Apply(index ident.Index, o *Update) *State {
	switch {
	case o.Kind == Delete:
		return nil
	case !p.Allows(o):
		return p
	case o.Kind == Write:
		return p.merge(o.Offset, o.Runs)
	}
	return p.Begin(index, o.Offset)
}

// Allows reports whether the update can change p, which may be nil.
func (p *State) Allows(o *Update) bool {
	switch o.Kind {
	case Open:
		return p == nil && o.Offset >= 0
	case Restart, Write, writeFailedRecords:
		return p != nil && p.Number == o.Number
	case Delete:
		return p != nil
	case Read:
		return false
	case Reset:
	}
	return true
}

// Code is the result of an Update.
type Code uint8

const (
	// Same means that the State has the update's number. The runs of Write are stored.
	Same Code = iota
	// Other means that the State has another number, or there is none. Each answer but that to Write has it.
	Other
	// NoMember means that the group does not exist, or the client is no member of it.
	NoMember
	// NoShareGroup means that the group is of another kind.
	NoShareGroup
)

// Answer is the answer of a shard to an Update.
type Answer struct {
	Code  Code
	State *State // nil unless Code is Other
}

// Answer answers the update after it was applied. p may be nil. A number never returns, so a State that has the number
// of Write now had it in apply, too.
func (p *State) Answer(o *Update) Answer {
	switch {
	case p != nil && p.Number == o.Number:
		return Answer{Code: Same}
	case o.Kind == Write:
		return Answer{Code: Other}
	}
	return Answer{Other, p}
}
