package erasure

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

const (
	// copiesWithin is far more than the time from the read of a record to the write of its copy (rule I6).
	copiesWithin = time.Hour
	// keptIndexes is the number of indexes that stay for further partitions.
	keptIndexes = 8
)

// Rules makes the filters of a node's partitions from its metadata.
type Rules struct {
	meta *metadata.Cache
	wall func() time.Time

	mu      sync.Mutex
	indexes []*keyIndex // the newest last
}

// NewRules returns the Rules of a node.
func NewRules(meta *metadata.Cache, wall func() time.Time) *Rules {
	return &Rules{meta: meta, wall: wall}
}

// Of returns the erasures of a partition.
func (r *Rules) Of(g ident.RaftGroupID) partition.Erasures {
	return &partitionRules{rules: r, group: g}
}

// partitionRules implements partition.Erasures.
type partitionRules struct {
	rules *Rules
	group ident.RaftGroupID
	last  atomic.Pointer[answer]
}

// answer is a result of After.
type answer struct {
	list   *metadata.Erasures
	done   partition.Token
	filter *partition.Filter
}

func (p *partitionRules) After(done partition.Token) *partition.Filter {
	img := p.rules.meta.Image()
	if img.Erasures == nil {
		return nil
	}
	if a := p.last.Load(); a != nil && a.list == img.Erasures && a.done == done {
		return a.filter
	}
	f := p.filter(img, done, func(all []*metadata.Erasure) []*metadata.Erasure { return all })
	p.last.Store(&answer{img.Erasures, done, f})
	return f
}

func (p *partitionRules) Between(done, last partition.Token) *partition.Filter {
	return p.filter(p.rules.meta.Image(), done, func(all []*metadata.Erasure) []*metadata.Erasure {
		return all[:1+slices.IndexFunc(all, func(e *metadata.Erasure) bool { return e.Token == uint64(last) })]
	})
}

func (p *partitionRules) Recent() *partition.Filter {
	img := p.rules.meta.Image()
	all, since := img.Erasures.All(), p.rules.wall().Add(-copiesWithin).UnixMilli()
	var older partition.Token
	for _, e := range slices.Backward(all) {
		if e.At < since && e.Origin == "" { // an import may be older than the erasures before it
			older = partition.Token(e.Token)
			break
		}
	}
	return p.filter(img, older, func(all []*metadata.Erasure) []*metadata.Erasure {
		return slices.DeleteFunc(all, func(e *metadata.Erasure) bool { return e.At < since || !hasDeadLetters(e) })
	})
}

// filter returns that of the chosen ones among the erasures after a token.
func (p *partitionRules) filter(
	img *metadata.Image, done partition.Token, choose func([]*metadata.Erasure) []*metadata.Erasure,
) *partition.Filter {
	mp := img.Partition(p.group)
	if mp == nil || img.Erasures == nil {
		return nil
	}
	return p.rules.filterOf(choose(img.Erasures.After(mp.TopicID, mp.Partition, uint64(done))), mp)
}

func hasDeadLetters(e *metadata.Erasure) bool {
	return slices.ContainsFunc(e.Topics, func(t metadata.ErasedTopic) bool { return t.DeadLetters })
}

// filterOf returns the filter of some erasures that all concern a partition. It returns nil without any.
func (r *Rules) filterOf(all []*metadata.Erasure, mp *metadata.Partition) *partition.Filter {
	if len(all) == 0 {
		return nil
	}
	f := &partition.Filter{Token: partition.Token(all[len(all)-1].Token), From: math.MaxInt64}
	rules := make([]rule, len(all))
	for k, e := range all {
		t := e.Topic(mp.TopicID)
		one := rule{Erasure: e, ofDeadLetters: t.DeadLetters, own: t.Partition(mp.Partition)}
		from, to := one.offsets()
		f.IDs, rules[k] = append(f.IDs, e.ID), one
		f.From, f.To, f.Copies = min(f.From, from), max(f.To, to), f.Copies || hasDeadLetters(e)
	}

	index := r.indexOf(f.IDs, all)
	f.Match = func(rec record.Record, epoch int32) int {
		for _, secret := range index.secrets {
			for _, k := range index.erasures[metadata.Fingerprint(secret, rec.Key)] {
				if rules[k].matches(&rec, epoch) {
					return int(k)
				}
			}
		}
		return -1
	}
	return f
}

// keyIndex finds the erasures of a key among some. The partitions of a topic share it.
type keyIndex struct {
	ids     []string
	secrets [][]byte
	// erasures has positions in ids.
	erasures map[[metadata.FingerprintBytes]byte][]int32
}

func (r *Rules) indexOf(ids []string, all []*metadata.Erasure) *keyIndex {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.indexes {
		if slices.Equal(x.ids, ids) {
			return x
		}
	}

	x := &keyIndex{ids: ids, erasures: map[[metadata.FingerprintBytes]byte][]int32{}}
	for k, e := range all {
		if !slices.ContainsFunc(x.secrets, func(s []byte) bool { return bytes.Equal(s, e.Secret) }) {
			x.secrets = append(x.secrets, e.Secret)
		}
		for key := range slices.Chunk(e.Keys, metadata.FingerprintBytes) {
			at := [metadata.FingerprintBytes]byte(key)
			x.erasures[at] = append(x.erasures[at], int32(k))
		}
	}
	r.indexes = append(slices.Clone(r.indexes[max(0, len(r.indexes)+1-keptIndexes):]), x)
	return x
}

// rule is an erasure in one partition.
type rule struct {
	*metadata.Erasure
	ofDeadLetters bool
	own           *metadata.ErasedPartition
}

// offsets returns the range that has the records, apart from redriven ones.
func (r *rule) offsets() (from, to int64) {
	switch {
	case r.ofDeadLetters:
		return 0, math.MaxInt64
	case r.Record != nil && !hasDeadLetters(r.Erasure):
		return r.Record.Offset, min(r.Record.Offset+1, r.own.End)
	case r.Record != nil:
		return r.Record.Offset, r.own.End
	}
	return 0, r.own.End
}

// matches reports whether a record goes. It has one of the keys.
func (r *rule) matches(rec *record.Record, epoch int32) bool {
	var isChosen bool
	switch former, isRedriven := header(rec, api.RetryHeaderOffset); {
	case r.ofDeadLetters:
		isChosen = r.isDeadLetter(rec)
	case rec.Offset < r.own.End && epoch <= r.own.Epoch && (r.Record == nil || rec.Offset == r.Record.Offset):
		isChosen = true
	default:
		isChosen = isRedriven && hasDeadLetters(r.Erasure) && r.hasOriginal(r.own, former)
	}
	if !isChosen || r.Record == nil {
		return isChosen
	}
	content := metadata.Fingerprint(r.Secret, rec.Key, rec.Value)
	return bytes.Equal(content[:], r.Record.Content)
}

// isDeadLetter reports whether a record is the dead-letter record of one that the erasure covers.
func (r *rule) isDeadLetter(rec *record.Record) bool {
	number, ok := header(rec, api.DeadLetterHeaderPartition)
	offset, hasOffset := header(rec, api.DeadLetterHeaderOffset)
	return ok && hasOffset && number <= math.MaxInt32 && slices.ContainsFunc(r.Topics, func(t metadata.ErasedTopic) bool {
		isSource := func(h record.HeaderField) bool {
			return h.Key == api.DeadLetterHeaderTopic && string(h.Value) == t.Name
		}
		return !t.DeadLetters && slices.ContainsFunc(rec.Headers, isSource) &&
			r.hasOriginal(t.Partition(int32(number)), offset)
	})
}

// hasOriginal reports whether the erasure covers the offset from which a record was copied. One record may have been
// redriven many times, so each later offset counts. p may be nil.
func (r *rule) hasOriginal(p *metadata.ErasedPartition, offset int64) bool {
	return p != nil && offset < p.End && (r.Record == nil || offset >= r.Record.Offset)
}

// header returns the number in a header.
func header(rec *record.Record, key string) (int64, bool) {
	for _, h := range rec.Headers {
		if h.Key == key {
			n, err := strconv.ParseInt(string(h.Value), 10, 64)
			return n, err == nil && n >= 0
		}
	}
	return 0, false
}
