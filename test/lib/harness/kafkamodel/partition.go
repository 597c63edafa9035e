package kafkamodel

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/storage/record"
)

// Partition is a log with its leader.
type Partition struct {
	c     *Cluster
	topic *Topic
	index int32

	leader, epoch int32
	start, end    int64
	batches       []*batch
	epochs        []epochStart // Kafka's leader epoch cache
	withheld      bool
	// The offsets below localStart are only in tiered storage, whose reads take tierDelay.
	localStart int64
	tierDelay  time.Duration
	// lagging: the followers are out of sync, and need the whole log.
	lagging bool

	// history has all batches as they were appended. After a truncation, producers and aborted are made from it.
	history   []*batch
	producers map[int64]*producer
	aborted   []transaction
}

type epochStart struct {
	epoch  int32
	offset int64
}

type transaction struct{ producer, first, marker int64 }

type producer struct {
	epoch    int16
	recent   []*batch // the last five of this epoch
	last     *batch   // may be a marker
	openFrom int64    // the first offset of the open transaction, or -1
}

// State has the positions of a partition.
type State struct {
	Leader, Epoch      int32
	Start, Stable, End int64
}

// State returns the positions of the partition.
func (p *Partition) State() State {
	defer p.c.read()()
	return State{p.leader, p.epoch, p.start, p.stable(), p.end}
}

// stable returns the last stable offset.
func (p *Partition) stable() int64 {
	stable := p.end
	for _, pr := range p.producers {
		if pr.openFrom >= 0 {
			stable = min(stable, pr.openFrom)
		}
	}
	return max(stable, p.start)
}

// Records returns the records and markers from the log start on.
func (p *Partition) Records() (records []Record) {
	defer p.c.read()()
	for _, b := range p.batches {
		for _, r := range b.records {
			if r.Offset >= p.start {
				r.Aborted = p.isAborted(r)
				records = append(records, r)
			}
		}
	}
	return records
}

func (p *Partition) isAborted(r Record) bool {
	return r.Aborted || (r.Transactional && slices.ContainsFunc(p.aborted, func(t transaction) bool {
		return t.producer == r.Producer && t.first <= r.Offset && r.Offset <= t.marker
	}))
}

// Producer is an idempotent producer. The partition chooses its next sequence number.
type Producer struct {
	ID            int64
	Epoch         int16
	Transactional bool
}

// Batch describes a batch with at least one record.
type Batch struct {
	Records  []Record
	Producer *Producer
	Codec    record.Codec
	Corrupt  bool // the checksum is wrong
}

// Append appends one plain batch with records in the form of Parse. Like all appends, it returns the first offset.
func (p *Partition) Append(texts ...string) int64 {
	return p.AppendBatch(Batch{Records: Parse(texts...)})
}

// AppendAs is Append for a producer. A transactional one opens a transaction if it has none.
func (p *Partition) AppendAs(pr Producer, texts ...string) int64 {
	return p.AppendBatch(Batch{Records: Parse(texts...), Producer: &pr})
}

// AppendBatch appends a batch without the checks of Produce.
func (p *Partition) AppendBatch(spec Batch) int64 {
	defer p.c.change()()
	b := newBatch(spec.Records, int16(spec.Codec), spec.Producer)
	if pr := spec.Producer; pr != nil {
		b.FirstSequence = p.producers[pr.ID].nextSequence(pr.Epoch)
	}
	p.append(b)
	if spec.Corrupt {
		b.bytes[crcEnd-1]++
		b.opaque = true
	}
	return b.FirstOffset
}

// Commit appends a commit marker. Like Abort, it returns -1 if max.message.bytes refuses the marker. The transaction
// then hangs in Kafka.
func (p *Partition) Commit(pr Producer) int64 { return p.appendMarker(pr, true) }

// Abort appends an abort marker.
func (p *Partition) Abort(pr Producer) int64 { return p.appendMarker(pr, false) }

func (p *Partition) appendMarker(pr Producer, commit bool) int64 {
	defer p.c.change()()
	b := newBatch([]Record{{Key: markerKey(commit), Value: make([]byte, 6)}}, transactionalBit|controlBit, &pr)
	p.seal(b)
	if int64(len(b.bytes)) > p.topic.number("max.message.bytes") { // markers are never compressed
		return -1
	}
	p.append(b)
	return b.FirstOffset
}

// AppendRaw appends any bytes as a batch that covers n offsets. It sets only their first 8 bytes, to the offset.
// Records does not list them.
func (p *Partition) AppendRaw(raw []byte, n int32) int64 {
	defer p.c.change()()
	b := &batch{bytes: slices.Clone(raw), opaque: true}
	b.RecordBatch = kmsg.RecordBatch{FirstOffset: p.end, LastOffsetDelta: n - 1, ProducerID: -1}
	binary.BigEndian.PutUint64(b.bytes, uint64(p.end))
	p.batches, p.end = append(p.batches, b), b.next()
	return b.FirstOffset
}

func newBatch(records []Record, attributes int16, pr *Producer) *batch {
	b := &batch{records: slices.Clone(records), RecordBatch: kmsg.RecordBatch{
		Attributes: attributes, LastOffsetDelta: int32(len(records) - 1),
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}}
	if pr != nil {
		b.ProducerID, b.ProducerEpoch = pr.ID, pr.Epoch
		if pr.Transactional {
			b.Attributes |= transactionalBit
		}
	}
	for i := range b.records {
		b.records[i].Offset = int64(i)
		if b.records[i].Time == 0 {
			b.records[i].Time = time.Now().UnixMilli()
		}
	}
	b.FirstTimestamp = b.records[0].Time
	b.pack()
	return b
}

// append gives a packed batch its offset, epoch and time, and adds it to the log.
func (p *Partition) append(b *batch) {
	b.FirstOffset, b.PartitionLeaderEpoch = p.end, p.epoch
	if kind, _ := p.topic.setting("message.timestamp.type"); kind == "LogAppendTime" {
		b.Attributes |= appendTimeBit
		b.MaxTimestamp = time.Now().UnixMilli()
	}
	p.seal(b)
	p.batches, p.history, p.end = append(p.batches, b), append(p.history, b), b.next()
	p.note(b)
}

func (p *Partition) seal(b *batch) {
	if err := b.seal(); err != nil {
		p.c.t.Errorf("the model cannot read its own batch: %v", err)
	}
}

// note updates the state of the batch's producer.
func (p *Partition) note(b *batch) {
	if b.ProducerID < 0 {
		return
	}
	pr := p.producers[b.ProducerID]
	if pr == nil {
		pr = &producer{openFrom: -1}
		p.producers[b.ProducerID] = pr
	}
	if pr.epoch != b.ProducerEpoch {
		pr.epoch, pr.recent = b.ProducerEpoch, nil
	}
	pr.last = b
	if b.has(controlBit) {
		if b.records[0].Aborted && pr.openFrom >= 0 {
			p.aborted = append(p.aborted, transaction{b.ProducerID, pr.openFrom, b.FirstOffset})
		}
		pr.openFrom = -1
		return
	}
	pr.recent = append(pr.recent[max(0, len(pr.recent)-4):], b)
	if b.has(transactionalBit) && pr.openFrom < 0 {
		pr.openFrom = b.FirstOffset
	}
}

func (pr *producer) nextSequence(epoch int16) int32 {
	if pr == nil || pr.epoch != epoch || len(pr.recent) == 0 {
		return 0
	}
	return addSequence(pr.recent[len(pr.recent)-1].lastSequence(), 1)
}

// ForgetProducers lets the state of all producers expire.
func (p *Partition) ForgetProducers() {
	defer p.c.change()()
	clear(p.producers)
}

// MoveLeader elects a broker in the next epoch.
func (p *Partition) MoveLeader(broker int32) {
	defer p.c.change()()
	p.elect(broker, p.epoch+1)
}

// RaiseEpoch raises the leader epoch by n. The leader stays.
func (p *Partition) RaiseEpoch(n int32) {
	defer p.c.change()()
	p.elect(p.leader, p.epoch+n)
}

func (p *Partition) elect(broker, epoch int32) {
	p.leader, p.epoch = broker, epoch
	p.epochs = slices.DeleteFunc(p.epochs, func(e epochStart) bool { return e.offset >= p.end })
	p.epochs = append(p.epochs, epochStart{epoch, p.end})
}

// ElectUnclean removes the log from the offset on, and raises the epoch. A batch goes as a whole, so it returns the new
// end.
func (p *Partition) ElectUnclean(offset int64) int64 {
	defer p.c.change()()
	p.end = min(p.end, offset)
	if rest := p.from(offset); len(rest) > 0 {
		p.end = min(p.end, rest[0].FirstOffset)
	}
	lost := func(b *batch) bool { return b.next() > p.end }
	p.batches, p.history = slices.DeleteFunc(p.batches, lost), slices.DeleteFunc(p.history, lost)
	p.start, p.producers, p.aborted = min(p.start, p.end), map[int64]*producer{}, nil
	for _, b := range p.history {
		p.note(b)
	}
	p.elect(p.leader, p.epoch+1)
	return p.end
}

// endOfEpoch returns the newest epoch up to the given one and its end, or -1 and -1 (KIP-279).
func (p *Partition) endOfEpoch(epoch int32) (int32, int64) {
	switch later := slices.IndexFunc(p.epochs, func(e epochStart) bool { return e.epoch > epoch }); {
	case epoch == p.epoch:
		return epoch, p.end
	case epoch < 0 || later < 0:
		return -1, -1
	case later == 0:
		return epoch, p.epochs[0].offset
	default:
		return p.epochs[later-1].epoch, p.epochs[later].offset
	}
}

// from returns the batches from the first one that ends after the offset.
func (p *Partition) from(offset int64) []*batch {
	i, _ := slices.BinarySearchFunc(p.batches, offset+1, func(b *batch, n int64) int { return int(b.next() - n) })
	return p.batches[i:]
}

// SkipTo lets the next record have this offset, as if compaction had removed all those in between.
func (p *Partition) SkipTo(offset int64) {
	defer p.c.change()()
	p.end = max(p.end, offset)
}

// MoveStart moves the log start forward, at most to the end. It may then lie within a batch.
func (p *Partition) MoveStart(offset int64) {
	defer p.c.change()()
	p.moveStart(offset)
}

func (p *Partition) moveStart(offset int64) {
	p.start = max(p.start, min(offset, p.end))
	p.batches = p.from(p.start)
	for len(p.epochs) > 1 && p.epochs[1].offset <= p.start {
		p.epochs = p.epochs[1:]
	}
	p.epochs[0].offset = max(p.epochs[0].offset, p.start)
}

// Withhold lets Fetch answer without records and without an error, as a slow read of tiered storage does.
func (p *Partition) Withhold(on bool) {
	defer p.c.change()()
	p.withheld = on
}

// Tier moves the records below an offset to tiered storage. As in Kafka 3.7, a fetch that may wait for less than the
// delay gets none of them.
func (p *Partition) Tier(below int64, delay time.Duration) {
	defer p.c.change()()
	p.localStart, p.tierDelay = below, delay
}

// LoseFollowers takes the followers out of sync, as after the loss of their disks.
func (p *Partition) LoseFollowers() {
	defer p.c.change()()
	p.lagging = true
}

// Replicate lets the followers copy the log, and reports whether they could. Before Kafka 2.6, max.message.bytes holds
// for them, too (KAFKA-9617).
func (p *Partition) Replicate() bool {
	defer p.c.change()()
	tooLarge := func(b *batch) bool { return int64(len(b.bytes)) > p.topic.number("max.message.bytes") }
	p.lagging = p.lagging && p.c.opt.Flavour == Kafka22 && slices.ContainsFunc(p.batches, tooLarge)
	return !p.lagging
}
