package check

import (
	"fmt"
	"slices"
)

// The violations of transactions.
const (
	AbortedRead Kind = "aborted"  // a reader of committed records saw a record of an aborted transaction
	Torn        Kind = "torn"     // only a part of a transaction is there
	Twice       Kind = "twice"    // a record is there twice, or two committed records were made from one input
	Missing     Kind = "missing"  // a committed transaction or the copy of an input is not there
	Unstable    Kind = "unstable" // readers of committed records saw different records
)

// Copy is a record that a read_committed reader saw: a transaction made it from a record of the input.
type Copy struct {
	Offset int64
	Txn    string // names the transaction; no two transactions have the same name
	Index  int    // the record's number in its transaction, from 0
	Size   int    // how many records the transaction has
	Input  string // names the record that it was made from
}

// Transactions is the history of transactions that copy the records of an input.
type Transactions struct {
	Name string
	// Committed has the transactions whose end was answered to the client: true for a commit, false for an abort.
	Committed map[string]bool
	// Inputs are the records that must have been copied. Nil: it is not known which.
	Inputs []string
	// Readers has the records of each partition, from its start to its end, as each reader saw them after all
	// transactions had ended.
	Readers map[string]map[int32][]Copy
}

// Check returns the violations in the history.
func (h *Transactions) Check() []Violation {
	r := &report{place: h.Name}
	names := make([]string, 0, len(h.Readers))
	for name := range h.Readers {
		names = append(names, name)
	}
	slices.Sort(names)
	for i, name := range names {
		if i > 0 {
			h.compare(r, names[0], name)
		}
		h.checkReader(r, name)
	}
	return r.done()
}

// compare reports the first difference of each partition, as two readers saw it.
func (h *Transactions) compare(r *report, a, b string) {
	partitions := map[int32]bool{}
	for _, reader := range []string{a, b} {
		for p := range h.Readers[reader] {
			partitions[p] = true
		}
	}
	for p := range partitions {
		x, y := h.Readers[a][p], h.Readers[b][p]
		for i := range max(len(x), len(y)) {
			if i >= len(x) || i >= len(y) || x[i] != y[i] {
				r.add(Unstable, "record %d of partition %d: %s saw %s, %s saw %s", i, p, a, at(x, i), b, at(y, i))
				break
			}
		}
	}
}

func at(cs []Copy, i int) string {
	if i >= len(cs) {
		return "nothing"
	}
	return fmt.Sprintf("%+v", cs[i])
}

// checkReader checks the records of one reader.
func (h *Transactions) checkReader(r *report, reader string) {
	type record struct {
		txn   string
		index int
	}
	seen := map[record]bool{}
	there := map[string]int{} // transaction -> how many of its records
	size := map[string]int{}
	copied := map[string]string{} // input -> the transaction that copied it
	for p, copies := range h.Readers[reader] {
		for _, c := range copies {
			if seen[record{c.Txn, c.Index}] {
				r.add(Twice, "%s saw record %d of transaction %s again, at offset %d of partition %d", reader, c.Index,
					c.Txn, c.Offset, p)
				continue
			}
			seen[record{c.Txn, c.Index}] = true
			there[c.Txn]++
			size[c.Txn] = c.Size
			if other, ok := copied[c.Input]; ok {
				r.add(Twice, "%s saw copies of %s by the transactions %s and %s", reader, c.Input, other, c.Txn)
			}
			copied[c.Input] = c.Txn
		}
	}
	for txn, n := range there {
		if committed, known := h.Committed[txn]; known && !committed {
			r.add(AbortedRead, "%s saw %d records of transaction %s, which was aborted", reader, n, txn)
		} else if n != size[txn] {
			r.add(Torn, "%s saw %d of the %d records of transaction %s", reader, n, size[txn], txn)
		}
	}
	for txn, committed := range h.Committed {
		if committed && there[txn] == 0 {
			r.add(Missing, "%s saw nothing of transaction %s, which was committed", reader, txn)
		}
	}
	for _, input := range h.Inputs {
		if _, ok := copied[input]; !ok {
			r.add(Missing, "%s saw no copy of %s", reader, input)
		}
	}
}
