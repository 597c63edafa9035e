package sharestate

import "chronik/internal/base/ident"

// Kind is the kind of an Order.
type Kind uint8

const (
	// Open asks whether Member belongs to the group, and for the progress unless it has Number. If there is none, and
	// Offset is not negative, it begins there (rule Q4).
	Open Kind = 1
	// Restart makes the progress with Number begin anew at Offset (rule Q8). It is answered like Open.
	Restart Kind = 2
	// Store merges Runs into the progress with Number, and finishes all offsets below Offset.
	Store Kind = 3
	// Reset makes the progress begin anew at Offset, for an operator.
	Reset Kind = 4
	// Delete deletes the progress, for an operator or because the partition is gone.
	Delete Kind = 5
)

// Order is a request to a shard about the progress of one share group in one partition. Leaders of partitions send the
// kinds up to Store.
type Order struct {
	Kind      Kind
	Group     string
	Partition ident.GroupID
	Member    string // of Open and Restart
	Number    uint64
	Offset    int64
	Runs      []Run // of Store
}

// Apply returns the progress after an order in the entry with this index. nil stands for no progress. The result is p
// itself if the order is refused or has no effect. The caller checks the members of the group.
func (p *Progress) Apply(index ident.Index, o *Order) *Progress {
	switch {
	case o.Kind == Delete:
		return nil
	case !p.Allows(o):
		return p
	case o.Kind == Store:
		return p.merge(o.Offset, o.Runs)
	}
	return p.Begin(index, o.Offset)
}

// Allows reports whether an order can change p, which may be nil.
func (p *Progress) Allows(o *Order) bool {
	switch o.Kind {
	case Open:
		return p == nil && o.Offset >= 0
	case Restart, Store:
		return p != nil && p.Number == o.Number
	case Delete:
		return p != nil
	case Reset:
	}
	return true
}

// Code is the result of an Order.
type Code uint8

const (
	// Same means that the progress has the order's number. The runs of Store are stored.
	Same Code = iota
	// Other means that the progress has another number, or there is none. The answer to Open and Restart has it.
	Other
	// NoMember means that the group does not exist, or the client is no member of it.
	NoMember
	// NoShareGroup means that the group is of another kind.
	NoShareGroup
)

// Answer is the answer of a shard to an Order.
type Answer struct {
	Code     Code
	Progress *Progress // nil unless Code is Other
}

// Answer answers an order after it was applied. p may be nil. A number never returns, so progress that has the number
// of Store now had it in apply, too.
func (p *Progress) Answer(o *Order) Answer {
	switch {
	case p != nil && p.Number == o.Number:
		return Answer{Code: Same}
	case o.Kind == Store:
		return Answer{Code: Other}
	}
	return Answer{Other, p}
}
