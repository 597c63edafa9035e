package records

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"regexp"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/csvinput"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
	"chronik/internal/storage/record"
)

// chunk is a group of lines that were read together. With --input json it has one object. The last chunk of an input
// also has its end.
type chunk struct {
	first int64 // the number of the first line
	lines [][]byte
	row   *csvinput.Row // in place of lines, with --input csv
	err   error
}

// produceLines sends the lines of in until its end, an interrupt or a failure. A separate goroutine reads the lines,
// because a read from a terminal cannot be interrupted.
func (p *producing) produceLines(ctx context.Context, interrupt <-chan struct{}, in io.Reader) error {
	chunks := make(chan chunk, 4)
	done := make(chan struct{})
	defer close(done)
	read := p.readChunks
	if p.fields.isCSV() {
		read = p.readRows
	} else if p.fields.isJSON() || p.readsValues() {
		read = p.readObjects
	}
	go read(in, chunks, done)
	for {
		if p.failure.Load() != nil {
			return nil // reported by the caller
		}
		var ch chunk
		select {
		case <-interrupt:
			return ui.ErrInterrupted
		case <-p.failed:
		case <-p.order.timeout:
			ch.err = p.sendInOrder(ctx, p.order.giveUp())
		case ch = <-chunks:
		}
		if ch.row != nil {
			ch.err = p.produceRow(ctx, ch.row)
		}
		for i, line := range ch.lines {
			if err := p.produceLine(ctx, ch.first+int64(i), line); err != nil || p.failure.Load() != nil {
				ch.err = err
				break
			}
		}
		if errors.Is(ch.err, io.EOF) {
			return p.sendHeld(ctx, interrupt)
		}
		if ch.err != nil {
			return cmp.Or(p.sendInOrder(ctx, p.order.giveUp()), ch.err)
		}
	}
}

// readsValues reports whether the input has only the JSON of values. Then a value may have several lines.
func (p *producing) readsValues() bool {
	return p.fields.encodes() && len(p.sep) == 0 && !p.fields.hasNull
}

func (p *producing) readChunks(in io.Reader, chunks chan<- chunk, done <-chan struct{}) {
	r := bufio.NewReaderSize(in, 1<<20)
	for n := int64(1); ; {
		ch := chunk{first: n}
		for len(ch.lines) < 1024 && ch.err == nil {
			line, err := p.readLine(r, n)
			if line != nil {
				n++
				ch.lines = append(ch.lines, line)
			}
			ch.err = err
			if r.Buffered() == 0 {
				break // the next read may block
			}
		}
		select {
		case chunks <- ch:
		case <-done:
			return
		}
		if ch.err != nil {
			return
		}
	}
}

// readLine reads the n-th line and removes its newline. It returns nil at the end of the input. It ends a line that
// is too long for a record.
func (p *producing) readLine(r *bufio.Reader, n int64) ([]byte, error) {
	var line []byte
	for {
		part, err := r.ReadSlice('\n')
		line = append(line, part...)
		if len(line) > p.limit && (!p.fields.encodes() || len(line) > p.maxJSON()) {
			return nil, hint.With(fmt.Errorf("line %d is longer than the %d bytes that topic %s takes", n, p.limit,
				p.topic), p.sizeHint())
		}
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err == nil:
			line = line[:len(line)-1]
			if n == 1 {
				p.crlf = !p.binary && bytes.HasSuffix(line, []byte("\r")) && utf8.Valid(line) &&
					bytes.IndexByte(line, 0) < 0
			}
			if p.crlf {
				line = bytes.TrimSuffix(line, []byte("\r"))
			}
			return line, nil
		case !errors.Is(err, io.EOF):
			return line, hint.With(fmt.Errorf("line %d: %w", n, err), "--encoding binary sends the bytes as they are")
		}
		return line, err // nil, or a last line without a newline
	}
}

// record returns the record of the n-th line of text.
func (p *producing) record(n int64, line []byte) (*kgo.Record, error) {
	rec := &kgo.Record{Value: line}
	if len(p.sep) > 0 {
		k, v, ok := bytes.Cut(line, p.sep)
		switch {
		case ok:
			rec.Key, rec.Value = p.fields.orNull(k), v
		case p.requireKey:
			return nil, fmt.Errorf("there is no key separator %q", p.sep)
		default:
			p.noKey++
			if p.noKey == 1 {
				p.firstNoKey = n
			}
		}
	}
	rec.Value = p.fields.orNull(rec.Value)
	if !p.fields.encodes() {
		p.inspect(n, line)
	}
	return rec, nil
}

func (p *producing) produceLine(ctx context.Context, n int64, line []byte) error {
	given, err := p.checked(ctx, n, line)
	if err != nil {
		return fmt.Errorf("line %d: %w", n, err)
	}
	if given.Record == nil {
		return nil
	}
	r := lineRecord{n, given.Record, given.Origin}
	if p.order.state == asGiven {
		return p.sendLine(ctx, r)
	}

	ready, err := p.order.add(r)
	if err != nil {
		return fmt.Errorf("line %d: %w", n, err)
	}
	return p.sendInOrder(ctx, ready)
}

// sendPlaced sends the record of the n-th line. Without a client, it only checks its size and counts it.
func (p *producing) sendPlaced(ctx context.Context, n int64, rec *kgo.Record) (err error) {
	var codec record.Codec
	large := p.isLarge(rec)
	if large {
		if codec, err = p.codecFor(n, rec); err != nil {
			return err
		}
	}
	if p.cl == nil {
		p.sent.Add(1)
		if !p.to.limit.Known && maxWireSize(rec) > records.DefaultMaxBytes {
			p.warnings.once("the sizes of large records are not checked beforehand, because the topic does not exist yet")
		}
		return nil
	}
	if large {
		return p.sendLarge(ctx, n, rec, codec)
	}

	// A record after a failed one would leave a gap.
	if err := p.boundBatches(ctx, rec); err != nil || p.failure.Load() != nil {
		return err
	}
	p.produce(ctx, p.cl, n, rec)
	if p.every > 0 && p.sent.Load()%int64(p.every) == 0 {
		return p.cl.Flush(ctx)
	}
	return nil
}

// produce hands the record of the n-th line to a client, and notes its outcome.
func (p *producing) produce(ctx context.Context, cl *kgo.Client, n int64, rec *kgo.Record) {
	p.sent.Add(1)
	p.rows.add(n)
	meant := !rec.Timestamp.IsZero() && !search.LooksLikeSeconds(rec.Timestamp.UnixMilli())
	if p.to.retention > 0 && meant && time.Since(rec.Timestamp) > p.to.retention {
		p.old++
	}
	began := time.Now()
	cl.Produce(ctx, rec, func(rec *kgo.Record, err error) { p.settle(n, rec, err, time.Since(began)) })
}

// settle notes the outcome of the record of the n-th line.
func (p *producing) settle(n int64, rec *kgo.Record, err error, latency time.Duration) {
	if errors.Is(err, kerr.InvalidRecord) {
		p.refusals.failed(p.topic, rec.Partition, n)
	}
	switch {
	case isRefusal(err):
		p.rows.refuse(n)
		p.fail(explainRefusal(fmt.Errorf("produce to %s: line %d: %w", p.topic, n, err)))
		return
	case err != nil:
		p.fail(fmt.Errorf("produce to %s: line %d may have been written or not: %w", p.topic, n, err))
		return
	}

	p.acked.Add(1)
	p.rows.acknowledge(n)
	p.bytes.Add(int64(len(rec.Key) + len(rec.Value)))
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.latencies) < 1_000_000 {
		p.latencies = append(p.latencies, latency)
	}
}

// explainRefusal adds the usual cause to an error of which the client has dropped the broker's message.
func explainRefusal(err error) error {
	if errors.Is(err, kerr.PolicyViolation) {
		return hint.With(err, "a topic that a mirror copies takes no writes, unless the mirror forwards them and "+
			"its user may write to the source; a reverted one takes them only in the source: 'chronik mirror status' "+
			"shows the topics and the forwarding. The topic _schemas takes writes only from its registry")
	}
	return err
}

// inspect notes signs that the input was misunderstood. Binary data has control characters.
func (p *producing) inspect(n int64, line []byte) {
	if n == 1 {
		p.oneLine = bytes.IndexByte(line, '\r') >= 0
	}
	isControl := func(r rune) bool { return r < ' ' && r != '\t' && r != '\r' }
	if p.foreign == 0 && !p.binary && !utf8.Valid(line) && !bytes.ContainsFunc(line, isControl) {
		p.foreign = n
	}
}

// inputWarnings returns warnings about the input. The records were sent nevertheless.
func (p *producing) inputWarnings() []string {
	var out []string
	sent := p.sent.Load()
	if sent == 1 && p.oneLine && !p.binary {
		out = append(out, "the lines end with CR, not LF: the whole input is one record")
	}
	switch p.noKey {
	case 0:
	case sent:
		out = append(out, fmt.Sprintf("no line has the key separator %q: the records have no keys", p.sep))
	case 1:
		out = append(out, fmt.Sprintf("line %d does not have the key separator %q: its record has no key", p.firstNoKey,
			p.sep))
	default:
		out = append(out, fmt.Sprintf("%d lines do not have the key separator %q, the first is line %d: their "+
			"records have no keys", p.noKey, p.sep, p.firstNoKey))
	}
	if p.aborted > 0 {
		out = append(out, fmt.Sprintf("records of aborted transactions, which were left out: %d; --uncommitted sends "+
			"them", p.aborted))
	}
	if p.absent > 0 {
		out = append(out, fmt.Sprintf("tombstones whose keys are in no partition, so that they delete nothing from the "+
			"topic: %d, the first is line %d", p.absent, p.firstAbsent))
	}
	if p.old > 0 {
		out = append(out, fmt.Sprintf("records older than %v, which the topic deletes soon: %d; 'chronik topic alter "+
			"%s --config retention.ms=-1' keeps them",
			p.to.retention, p.old, p.topic))
	}
	if p.foreign > 0 {
		out = append(out, fmt.Sprintf("line %d is not UTF-8 and was sent as it is: --encoding windows-1252 converts "+
			"text of that kind, --encoding binary ends this warning", p.foreign))
	}
	return out
}

var escape = regexp.MustCompile(`\\(?:[tnr\\]|x[0-9A-Fa-f]{2})`)

// separator returns the bytes that a separator on the command line means. It knows the escapes of consume --format.
func separator(text string) []byte {
	return escape.ReplaceAllFunc([]byte(text), func(e []byte) []byte {
		if e[1] == 'x' {
			c, _ := hex.DecodeString(string(e[2:])) // the expression matches valid escapes only
			return c
		}
		return []byte{map[byte]byte{'t': '\t', 'n': '\n', 'r': '\r', '\\': '\\'}[e[1]]}
	})
}

// checked returns the record of the n-th line with the fields of the flags. It has no Record if the line is left out.
// It warns about each part of the input that has no effect.
func (p *producing) checked(ctx context.Context, n int64, line []byte) (records.Input, error) {
	given, err := p.given(n, line)
	if err == nil && given.Record != nil {
		given.Record, err = p.completed(ctx, n, given)
	}
	return given, err
}

// completed adds the fields of the flags to the record of the n-th line, encodes it, and prints its warnings.
func (p *producing) completed(ctx context.Context, n int64, given records.Input) (*kgo.Record, error) {
	if err := p.fields.apply(given.Record, p.topic, p.to.partitions); err != nil {
		return nil, err
	}
	if p.schemas != nil {
		if err := p.schemas.Check(ctx, &given); err != nil {
			return nil, err
		}
	}
	if p.to.appendTime && !given.Timestamp.IsZero() {
		given.Warnings = append(given.Warnings,
			"the time has no effect, because the topic has message.timestamp.type=LogAppendTime")
	} else if search.LooksLikeSeconds(given.Timestamp.UnixMilli()) {
		given.Warnings = append(given.Warnings, "the time is in the year 1970, so the topic may delete the record "+
			"soon: a number counts milliseconds, not seconds")
	}
	for _, text := range given.Warnings {
		if !p.warnings.seen[text] {
			p.warnings.onceAt(fmt.Sprintf("line %d and all like it: ", n), text)
		}
	}
	return given.Record, nil
}

// given returns the record that the n-th line describes. It has no Record if the line is left out.
func (p *producing) given(n int64, line []byte) (records.Input, error) {
	if !p.fields.isJSON() {
		if p.fields.encodes() && len(bytes.TrimSpace(line)) == 0 && p.fields.orNull(line) != nil {
			return records.Input{}, nil
		}
		rec, err := p.record(n, line)
		return records.Input{Record: rec}, err
	}
	given, err := p.fields.encoding.ParseRecord(line, time.Local)
	switch {
	case err != nil:
		return records.Input{}, err
	case given.Transaction == adminapi.OutcomeCommitted || p.fields.uncommitted:
	case given.Transaction == adminapi.OutcomeAborted:
		p.aborted++
		return records.Input{}, nil
	default: // it may still be committed, so it cannot be left out
		return records.Input{}, hint.With(fmt.Errorf("the record belongs to %s", given.Transaction.Describe()),
			"'chronik consume --isolation read_committed' prints only committed records; --uncommitted sends all")
	}
	given.Warnings = append(given.Warnings, given.Misplaced(p.topic, p.fields.partition, p.fields.keepPartitions)...)
	return *given, nil
}
