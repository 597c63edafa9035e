package txn

// modelClient is a producer. In each transaction it sends one record to each partition. Its successor by InitProducerId
// is the same client with the next transaction.
type modelClient struct {
	txn         int8 // its transaction, an index of modelWorld.txns
	conn        int8
	added, sent partSet
	ending      modelOutcome
	sequences   [modelParts]int8 // of the next records
}

// clientSteps are the actions that the client can take.
func (r *rules) clientSteps(w *modelWorld, f visit) {
	k := int(w.client.txn)
	x := &w.txns[k]
	if w.client.ending == undecided {
		r.sendSteps(w, f)
	} else if r.ordered() && w.client.conn+1 < modelConns {
		n := *w
		n.client.conn++
		n.txns[k].sendEnd(w.client.ending, n.client.conn)
		f(n, "the client ends transaction %d again over connection %d", k+1, int(n.client.conn)+1)
	}
	if w.client.ending != undecided && x.end == w.client.ending {
		r.goOn(w, f)
	}
	if w.coordinator.epoch < modelEpochs {
		r.startAgain(w, f)
	}
}

func (x *modelTxn) sendEnd(o modelOutcome, conn int8) {
	if o == committed {
		x.commits |= 1 << conn
	} else {
		x.aborts |= 1 << conn
	}
}

// sendSteps are the steps of an open transaction.
func (r *rules) sendSteps(w *modelWorld, f visit) {
	c := &w.client
	k := int(c.txn)
	for p := range modelParts {
		if r.v1 && c.added&only(p) == 0 {
			n := *w
			n.client.added |= only(p)
			n.txns[k].adds[c.conn] |= only(p)
			f(n, "the client adds partition %[2]d to transaction %[1]d", k+1, p)
		}
		if c.sent&only(p) == 0 && (!r.v1 || w.txns[k].added&only(p) != 0) {
			n := *w
			n.client.sent |= only(p)
			n.txns[k].batches |= only(p)
			n.txns[k].sequences[p] = c.sequences[p]
			n.client.sequences[p]++
			f(n, "the client sends the record of transaction %d to partition %d", k+1, p)
		}
	}
	end := func(o modelOutcome, format string) {
		n := *w
		n.client.ending = o
		n.txns[k].sendEnd(o, c.conn)
		f(n, format, k+1, 0)
	}
	if w.txns[k].appended == allParts {
		end(committed, "the client commits transaction %[1]d")
	}
	if c.sent|c.added != 0 {
		end(aborted, "the client aborts transaction %[1]d")
	}
}

// goOn begins the client's next transaction after the answer to its end.
func (r *rules) goOn(w *modelWorld, f visit) {
	n := *w
	c, x := &n.client, &n.txns[w.client.txn]
	epoch, lost := x.nextEpoch, c.sent&^x.appended
	if lost != 0 && r.v1 && !r.careless { // KIP-360: a batch with an unknown fate requires a new epoch
		if r.ask(&n, modelRequest{kind: kindInit, previous: epoch}) != nil {
			f(n, "the client asks for a new epoch after transaction %[1]d", int(w.client.txn)+1, 0)
			return
		}
		epoch = n.coordinator.epoch
	}
	x.fate = c.ending
	if epoch != x.epoch {
		c.sequences = [modelParts]int8{}
	}
	n.begin(epoch)
	f(n, "the client goes on after transaction %[1]d", int(w.client.txn)+1, 0)
	if !r.careless || lost == 0 {
		return
	}
	for p := range modelParts {
		if lost&only(p) != 0 {
			c.sequences[p]--
		}
	}
	f(n, "the client goes on after transaction %[1]d and uses sequences again", int(w.client.txn)+1, 0)
}

// startAgain begins the next transaction with a new instance of the client, or after an error that ends the instance.
func (r *rules) startAgain(w *modelWorld, f visit) {
	n := *w
	x := &n.txns[w.client.txn]
	if r.ask(&n, modelRequest{kind: kindInit, previous: -1}) != nil {
		f(n, "a new instance asks for an epoch during transaction %[1]d", int(w.client.txn)+1, 0)
		return
	}
	x.fate = aborted
	if w.client.ending == committed {
		x.fate = unanswered
	}
	n.client.sequences = [modelParts]int8{}
	n.begin(n.coordinator.epoch)
	f(n, "a new instance starts after transaction %[1]d", int(w.client.txn)+1, 0)
}

// begin begins the client's next transaction.
func (w *modelWorld) begin(epoch int8) {
	c := &w.client
	*c = modelClient{txn: c.txn + 1, conn: c.conn, sequences: c.sequences}
	if int(c.txn) < modelTxns {
		w.txns[c.txn].epoch = epoch
	}
}

// tidy removes messages that cannot have an effect any more. Worlds that differ only in them have the same future.
func (r *rules) tidy(w *modelWorld) {
	c := &w.coordinator
	for k := range w.txns {
		x := &w.txns[k]
		past := int8(k) < w.client.txn
		if x.epoch != c.epoch {
			x.batches, x.adds = 0, [modelConns]partSet{}
			if past || x.epoch != c.answeredEpoch {
				x.commits, x.aborts = 0, 0
			}
		}
		if past {
			x.added = 0
			x.appended = 0
			x.end = undecided
			x.nextEpoch = 0
			if r.careless && !r.lateBatches {
				x.batches, x.txnRefs = 0, [modelParts]numberSet{}
			}
		}
		for conn := range modelConns {
			if r.ordered() && int8(conn) < c.addConn {
				x.adds[conn] = 0
			}
			if r.ordered() && int8(conn) < c.endConn {
				x.commits &^= 1 << conn
				x.aborts &^= 1 << conn
			}
		}
		for p := range w.parts {
			if x.epoch < w.parts[p].epoch {
				x.txnRefs[p] = 0
			} else if !r.opensAgain {
				x.txnRefs[p] &^= 1<<(w.parts[p].last+1) - 1
			}
		}
	}
}
