package txn

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The answers to each request in each phase. "current" is the producer's epoch, "older" the one that the client had
// before, and "newer" one that nothing has given out. A cell with three parts is the answer of Chronik, the answer of
// Kafka 4 (TransactionCoordinator) and the reason for the difference.
const (
	// Clients that keep their epoch: EndTxn up to version 4.
	codesV1 = `
request epoch     new      open            committing      aborting        committed  aborted  expired
init    none      ok       wait            wait            wait            ok         ok       ok
init    current   ok       wait            wait            wait            ok         ok       -
init    older     fenced   fenced/wait/old fenced/wait/old fenced/wait/old fenced     fenced   ok
init    newer     fenced   fenced/wait/old fenced/wait/old fenced/wait/old fenced     fenced   fenced
enlist  current   ok       ok              wait            wait            ok         ok       -
enlist  older     fenced   fenced          fenced          fenced          fenced     fenced   fenced
enlist  newer     fenced   fenced          fenced          fenced          fenced     fenced   fenced
commit  current   state    ok              ok/wait/decided state           ok         state    -
commit  older     fenced   fenced          fenced          fenced          fenced     fenced   fenced
commit  newer     fenced   fenced          fenced          fenced          fenced     fenced   fenced
abort   current   state    ok              state           ok/wait/decided state      ok       -
abort   older     fenced   fenced          fenced          fenced          fenced     fenced   fenced
abort   newer     fenced   fenced          fenced          fenced          fenced     fenced   fenced`

	// Clients that get an epoch for each transaction: EndTxn 5. "older" is the epoch of a repeated request.
	codesV2 = `
request epoch     new      open            committing           aborting             committed          aborted            expired
init    none      ok       wait            wait                 wait                 ok                 ok                 ok
init    current   ok       wait            wait                 wait                 ok                 ok                 -
init    older     fenced   fenced/wait/old wait                 wait                 ok                 ok                 ok
init    newer     fenced   fenced/wait/old fenced/wait/old      fenced/wait/old      fenced             fenced             fenced
enlist  current   ok       ok              wait                 wait                 ok                 ok                 -
enlist  older     fenced   fenced          fenced               fenced               fenced             fenced             fenced
enlist  newer     fenced   fenced          fenced               fenced               fenced             fenced             fenced
commit  current   state    ok              wait/fenced/next     wait/fenced/next     state              state              -
commit  older     fenced   fenced          ok/wait/decided      fenced/state/streams ok                 fenced/state/streams fenced/state/streams
commit  newer     fenced   fenced          fenced               fenced               fenced             fenced             fenced
abort   current   ok       ok              wait/fenced/next     wait/fenced/next     ok                 ok                 -
abort   older     fenced   fenced          fenced/state/streams ok/wait/decided      fenced/state/streams ok               ok
abort   newer     fenced   fenced          fenced               fenced               fenced             fenced             fenced`
)

var codeReasons = map[string]string{
	"old": "An old instance of the client is refused at once. Kafka first aborts the transaction of the new one, " +
		"or waits.",
	"decided": "The outcome is decided, and the answer promises no more. Kafka lets the client ask until the markers " +
		"are written.",
	"next":    "The client ends its next transaction, which is empty (KAFKA-18464). It waits for the last one.",
	"streams": "A Kafka Streams thread stops at INVALID_TXN_STATE, but continues after PRODUCER_FENCED (rule T18).",
}

var codeNames = map[error]string{
	nil: "ok", kerr.ConcurrentTransactions: "wait", kerr.ProducerFenced: "fenced", kerr.InvalidTxnState: "state",
	kerr.InvalidProducerIDMapping: "mapping",
}

func TestAnswersAreKafkas(t *testing.T) {
	used := map[string]bool{}
	for name, table := range map[string]string{"V1": codesV1, "V2": codesV2} {
		lines := strings.Split(strings.TrimSpace(table), "\n")
		phases := strings.Fields(lines[0])[2:]
		for _, line := range lines[1:] {
			cells := strings.Fields(line)
			for i, phase := range phases {
				want := strings.Split(cells[i+2], "/")
				if len(want) == 3 {
					used[want[2]] = true
					if codeReasons[want[2]] == "" || want[0] == want[1] {
						t.Errorf("%s: the difference %q has no reason", name, cells[i+2])
					}
				}
				if want[0] == "-" {
					continue // no client has this epoch
				}
				if got := answerIn(t, phase, cells[0], cells[1], name == "V2"); got != want[0] {
					t.Errorf("%s: %s with %s epoch while %s: %s, want %s", name, cells[0], cells[1], phase, got,
						want[0])
				}
			}
		}
	}
	for reason := range codeReasons {
		if !used[reason] {
			t.Errorf("the reason %q is not needed", reason)
		}
	}
}

// answerIn returns the answer to a request in a phase.
func answerIn(t *testing.T, phase, request, epoch string, bump bool) string {
	l := newShardLog(t)
	l.init(noProducer)
	before := l.init(noProducer).txn.Producer
	if phase != "new" {
		l.enlist(before, 5)
	}
	switch phase {
	case "new", "open":
		before.Epoch-- // of the instance before
	case "expired":
		l.expire()
		l.settle()
	default:
		l.end(before, strings.HasPrefix(phase, "committ"), bump)
		if phase == "committed" || phase == "aborted" {
			l.settle()
		}
		if !bump {
			before.Epoch--
		}
	}
	p := map[string]Producer{"none": noProducer, "older": before, "current": l.st.txn("a").Producer}[epoch]
	if epoch == "newer" {
		p = l.st.txn("a").Producer
		p.Epoch++
	}
	switch request {
	case "init":
		return codeNames[l.init(p).err]
	case "enlist":
		return codeNames[l.enlist(p, 6).err]
	}
	return codeNames[l.end(p, request == "commit", bump).err]
}

// TestUnknownProducers: the transactional id or the producer id is unknown.
func TestUnknownProducers(t *testing.T) {
	l := newShardLog(t)
	other := Producer{5, 0}
	for range 2 {
		if err := l.enlist(other, 5).err; !errors.Is(err, kerr.InvalidProducerIDMapping) {
			t.Errorf("enlist: %v", err)
		}
		if err := l.end(other, true, true).err; !errors.Is(err, kerr.InvalidProducerIDMapping) {
			t.Errorf("end: %v", err)
		}
		l.init(noProducer)
	}
	if err := l.init(other).err; !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("init: %v", err)
	}
	l = newShardLog(t)
	if res := l.init(other); res.err != nil || res.txn.Producer != (Producer{l.spare, 0}) { // forgotten since
		t.Errorf("%+v, %v", res.txn, res.err)
	}
}
