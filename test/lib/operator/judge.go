package operator

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// The verdicts of the judge.
var (
	errLost        = errors.New("acknowledged inputs are lost, and no command has said so")
	errStoredTwice = errors.New("inputs are stored twice")
	errInvented    = errors.New("records were never sent")
	errSkipped     = errors.New("orders have no invoice")
	errRepeated    = errors.New("orders have several invoices")
	errNeverRun    = errors.New("jobs have never run")
	errSentTwice   = errors.New("jobs were sent back twice")
	errAbortedRun  = errors.New("jobs of aborted transactions were sent back")
)

type partition struct {
	topic  string
	number int32
}

type recordPosition struct {
	partition
	offset int64
}

// input is an order or a job.
type input struct {
	recordPosition
	// serial is the number of earlier inputs.
	serial int
	// acked is zero if the producer got no answer. Only the topic of the position is known then.
	acked   time.Time
	aborted bool
	// lost is set once the input is missing, and a command has said so.
	lost bool
	// ran is set once the worker has done the job.
	ran bool
	// handled is the last time at which the pipeline or the worker has finished with the input.
	handled time.Time
	// repeats counts the losses after which an order may be processed again.
	repeats int
	// warned is set if a command has warned that the input may be skipped.
	warned bool
}

// loss is what a command has said about the data that it brings back.
type loss struct {
	// ends has the offset from which each partition lacks its records.
	ends map[partition]int64
	// asOf is the date of the data. It is zero if the command names none.
	asOf time.Time
	// offsetsEarlier is by how much the offsets may be older. 'backup now' captures them first.
	offsetsEarlier time.Duration
	// ahead has the topics for whose group the command has warned that it may be ahead of its output.
	ahead map[string]bool
	// before is the number of inputs at the time of the command.
	before int
}

// result is what a reader of committed records finds.
type result struct {
	// inputs and invoices count records by the names of inputs. Jobs that were sent back are left out.
	inputs, invoices map[string]int
	// markers has the positions of the markers of transactions.
	markers map[recordPosition]bool
	// reminders has their numbers, in the order of the log.
	reminders []int
}

// ledger is the application's own database, which no fault reaches.
type ledger struct {
	mu     sync.Mutex
	inputs map[string]*input
	// named is the loss since the last verdict.
	named loss
	// copies has the offset at which the job of each dead-letter record has come back. It has only offsets from
	// firstCopy on, because a restored cluster may repeat what the old one has done.
	copies    map[string]int64
	firstCopy int64
	sentTwice map[string]bool
}

func newLedger() *ledger {
	return &ledger{inputs: map[string]*input{}, copies: map[string]int64{}, sentTwice: map[string]bool{}}
}

// add notes an input before it is sent, and returns its name. No name is a part of another one.
func (l *ledger) add(topic string, aborted bool) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := fmt.Sprintf("%s#%07d", topic, len(l.inputs))
	l.inputs[name] = &input{
		recordPosition: recordPosition{partition: partition{topic: topic}}, serial: len(l.inputs), aborted: aborted,
	}
	return name
}

func (l *ledger) acknowledge(name string, at recordPosition, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inputs[name].recordPosition = at
	l.inputs[name].acked = now
}

// acknowledged returns the sorted names of the inputs that a partition must have.
func (l *ledger) acknowledged(p partition) (names []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, in := range l.inputs {
		if in.partition == p && !in.acked.IsZero() && !in.lost {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// handle notes that a program has finished with an input, even if it does not know the outcome.
func (l *ledger) handle(name string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if in := l.inputs[name]; in != nil {
		in.handled = now
	}
}

// run notes that the worker has done the job at an offset. dead-letter record is empty unless the job was sent back.
func (l *ledger) run(name string, offset int64, deadLetter string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if in := l.inputs[name]; in != nil {
		in.ran = true
	}
	if deadLetter == "" || offset < l.firstCopy {
		return
	}
	if other, ok := l.copies[deadLetter]; ok && other != offset {
		l.sentTwice[name] = true
	}
	l.copies[deadLetter] = offset
}

// announce notes a loss. It counts for the next verdict, and for the inputs that exist now.
func (l *ledger) announce(named loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	named.before = len(l.inputs)
	l.named = named
	for _, in := range l.inputs {
		if in.handled.IsZero() {
			continue
		}
		if !in.handled.Before(named.asOf.Add(-named.offsetsEarlier)) {
			in.repeats++
		}
		// Output from before the date of the data is safe. The dead-letter record of a job may be written at any later
		// time.
		if named.ahead[in.topic] && (in.topic == jobs || !in.handled.Before(named.asOf)) {
			in.warned = true
		}
	}
	if end, ok := named.ends[partition{topic: jobs}]; ok {
		l.firstCopy = end
		clear(l.copies)
	}
}

// covers reports whether an input is a part of the loss, both by its offset and by its date.
func (named *loss) covers(in *input, markers map[recordPosition]bool) bool {
	end, ok := named.ends[in.partition]
	for markers[recordPosition{in.partition, end - 1}] { // a restore puts markers where the first lost records were
		end--
	}
	return ok && in.serial < named.before && in.offset >= end && !in.acked.Before(named.asOf)
}

// judge returns the verdicts about a result. The producers must rest, and the pipeline must have caught up. With
// final, no job may be left either.
func (l *ledger) judge(r result, final bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	found := map[error][]string{errSentTwice: slices.Collect(maps.Keys(l.sentTwice))}
	for name, in := range l.inputs {
		if r.inputs[name] == 0 && l.named.covers(in, r.markers) {
			in.lost = true
		}
		if verdict := in.judge(r.inputs[name], r.invoices[name], final); verdict != nil {
			found[verdict] = append(found[verdict], name)
		} else if in.topic == orders { // an excuse that was not needed is not kept for later
			in.repeats = max(0, r.invoices[name]-1)
			in.warned = in.warned && r.invoices[name] == 0
		}
	}
	l.named = loss{}
	for _, counts := range []map[string]int{r.inputs, r.invoices} {
		for name := range counts {
			if l.inputs[name] == nil {
				found[errInvented] = append(found[errInvented], name)
			}
		}
	}
	var verdicts []error
	for verdict, names := range found {
		if len(names) > 0 {
			slices.Sort(names)
			first := l.inputs[names[0]]
			verdicts = append(verdicts,
				fmt.Errorf("%d %w: %s%s", len(names), verdict, names[:min(len(names), 5)], first.details()))
		}
	}
	slices.SortFunc(verdicts, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return errors.Join(verdicts...)
}

func (in *input) details() string {
	if in == nil || in.acked.IsZero() {
		return ""
	}
	return fmt.Sprintf("; the first was acknowledged at %s as offset %d of partition %d",
		in.acked.Format(clock), in.offset, in.number)
}

// judge returns the verdict about an input that is stored so many times, and has so many invoices.
func (in *input) judge(stored, invoices int, final bool) error {
	switch {
	case in.aborted && (in.ran || stored > 0):
		return errAbortedRun
	case stored > 1:
		return errStoredTwice
	case invoices > 1+in.repeats:
		return errRepeated
	case stored == 0 && !in.acked.IsZero() && !in.lost:
		return errLost
	case stored == 0 || in.warned:
		return nil
	case in.topic == orders && invoices == 0:
		return errSkipped
	case in.topic == jobs && final && !in.ran:
		return errNeverRun
	}
	return nil
}
