package metadata

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"time"

	"chronik/internal/base/ident"
)

// This file has the erasures of a cluster, and erasures_commands.go changes them. Package erasure has the rules.

const (
	// FingerprintBytes is the size of the fingerprint of a key.
	FingerprintBytes = 16
	// MaxErased bounds the keys and the partitions of all erasures that are kept, because each node has them in memory.
	MaxErased = 1_000_000
	// ErasuresStay is how long a finished erasure is kept, so that it also applies to older disks and backups.
	ErasuresStay = 90 * 24 * time.Hour
)

// Erasures is an immutable list, the oldest first. The methods take nil, which a cluster has before its first erasure.
type Erasures struct{ all []*Erasure }

// Erasure is a request to remove some records, with its progress. Dates are in Unix milliseconds.
type Erasure struct {
	ID string `json:"id"`
	// Origin is the id that an imported erasure has where it was requested.
	Origin string `json:"origin,omitempty"`
	// Token is random. A partition stores it when it has applied this erasure and the earlier ones (rule I2).
	Token uint64 `json:"token"`

	At        int64  `json:"at"`
	Principal string `json:"principal"`
	Reference string `json:"reference,omitempty"`

	// Keys has the fingerprints of the keys, made with Secret.
	Secret []byte `json:"secret"`
	Keys   []byte `json:"keys"`
	// Record is set if only one record of the key is erased.
	Record *ErasedRecord `json:"record,omitempty"`
	Topics []ErasedTopic `json:"topics"`
	// LeftOut are the clones in which the user may not delete.
	LeftOut []string `json:"left_out,omitempty"`

	// Revision is the index of the last entry that has added work. Only later checks confirm the erasure.
	Revision ident.Index `json:"revision,omitempty"`
	// RewrittenAt is set once all partitions are done. Nodes and BackupsAt can only follow that.
	RewrittenAt int64        `json:"rewritten_at,omitempty"`
	Nodes       []PurgedNode `json:"nodes,omitempty"`
	BackupsAt   int64        `json:"backups_at,omitempty"`
}

// ErasedRecord names one record. Content is the fingerprint of its key and value.
type ErasedRecord struct {
	Offset  int64  `json:"offset"`
	Content []byte `json:"content"`
}

// ErasedTopic is a topic of an erasure. It may be deleted. Without an ID, it only describes the source of dead-letter
// records.
type ErasedTopic struct {
	ID   TopicID `json:"id,omitzero"`
	Name string  `json:"name"`
	// DeadLetters: only the dead-letter records about the other topics are erased in this one.
	DeadLetters bool `json:"dead_letters,omitempty"`
	// Partitions ascend.
	Partitions []ErasedPartition `json:"partitions"`
}

// ErasedPartition is a partition of an erasure.
type ErasedPartition struct {
	Partition int32 `json:"partition"`
	// RaftGroup is 0 if this cluster has never had the partition.
	RaftGroup ident.RaftGroupID `json:"group,omitempty"`
	// Only records below End are erased, and only if their leader epoch is at most Epoch (rule I3).
	End   int64 `json:"end,omitempty"`
	Epoch int32 `json:"epoch,omitempty"`

	Records int64 `json:"records,omitempty"`
	Done    bool  `json:"done,omitempty"`
}

// PurgedNode is a data directory in which no file has the erased records any more.
type PurgedNode struct {
	Node        ident.NodeID      `json:"node"`
	DirectoryID ident.DirectoryID `json:"store"`
	At          int64             `json:"at"`
}

// Fingerprint returns the fingerprint of some texts. It hides them, but whoever has the secret can test a guess.
func Fingerprint(secret []byte, texts ...[]byte) [FingerprintBytes]byte {
	b := append(make([]byte, 0, 256), secret...)
	for _, text := range texts {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	sum := sha256.Sum256(b)
	return [FingerprintBytes]byte(sum[:])
}

// Renewed returns a copy with a new id and token.
func (e *Erasure) Renewed() *Erasure {
	var random [14]byte
	_, _ = rand.Read(random[:]) // never fails
	c := *e
	c.ID, c.Origin = hex.EncodeToString(random[8:]), e.FirstID()
	c.Token = binary.BigEndian.Uint64(random[:]) | 1
	return &c
}

// RenewedFor is Renewed with other ids for the topics. Of those without an id, it keeps only the sources of dead-letter
// records. It returns nil if no topic has one.
func (e *Erasure) RenewedFor(idOf func(*ErasedTopic) TopicID) *Erasure {
	c := e.clone().Renewed()
	hasID, hasDeadLetters := false, false
	for k := range c.Topics {
		t := &c.Topics[k]
		t.ID = idOf(t)
		hasID = hasID || !t.ID.IsZero()
		hasDeadLetters = hasDeadLetters || (t.DeadLetters && !t.ID.IsZero())
	}
	if !hasID {
		return nil
	}
	c.Topics = slices.DeleteFunc(c.Topics, func(t ErasedTopic) bool {
		return t.ID.IsZero() && (t.DeadLetters || !hasDeadLetters)
	})
	c.LeftOut = nil
	return c
}

// FirstID returns the id that the erasure has where it was requested.
func (e *Erasure) FirstID() string { return cmp.Or(e.Origin, e.ID) }

// Topic returns nil if the erasure does not concern a topic.
func (e *Erasure) Topic(id TopicID) *ErasedTopic {
	for k := range e.Topics {
		if e.Topics[k].ID == id && !id.IsZero() {
			return &e.Topics[k]
		}
	}
	return nil
}

// Partition returns nil if the erasure does not concern a partition. t may be nil.
func (t *ErasedTopic) Partition(partition int32) *ErasedPartition {
	if t == nil {
		return nil
	}
	k, found := slices.BinarySearchFunc(t.Partitions, partition, func(p ErasedPartition, want int32) int {
		return cmp.Compare(p.Partition, want)
	})
	if !found {
		return nil
	}
	return &t.Partitions[k]
}

// Records returns how many records the leaders have found.
func (e *Erasure) Records() (n int64) {
	for _, t := range e.Topics {
		for _, p := range t.Partitions {
			n += p.Records
		}
	}
	return n
}

// PurgedAt returns when a node has confirmed the erasure for its present data directory, or 0.
func (e *Erasure) PurgedAt(b *Broker) int64 {
	for _, n := range e.Nodes {
		if n.Node == b.Node && n.DirectoryID == b.DirectoryID {
			return n.At
		}
	}
	return 0
}

// IsPurged reports whether all nodes of an Image have confirmed the erasure.
func (e *Erasure) IsPurged(i *Image) bool {
	return !slices.ContainsFunc(i.Brokers(), func(b *Broker) bool { return e.PurgedAt(b) == 0 })
}

func (e *Erasure) size() int {
	n := len(e.Keys) / FingerprintBytes
	for _, t := range e.Topics {
		n += len(t.Partitions)
	}
	return n
}

// check returns why an erasure cannot be stored.
func (e *Erasure) check() error {
	switch {
	case e == nil || e.ID == "" || e.Token == 0 || len(e.Secret) == 0:
		return errors.New("an erasure lacks its id, its token or its secret")
	case len(e.Keys) == 0 || len(e.Keys)%FingerprintBytes != 0:
		return errors.New("an erasure has no whole fingerprints")
	case e.Record != nil && len(e.Record.Content) != FingerprintBytes:
		return errors.New("an erased record has no fingerprint")
	}
	for _, t := range e.Topics {
		for k, p := range t.Partitions {
			if p.Partition < 0 || (k > 0 && p.Partition <= t.Partitions[k-1].Partition) {
				return errors.New("the partitions of an erasure are not in order")
			}
		}
	}
	return nil
}

// clone returns a copy whose progress may be changed.
func (e *Erasure) clone() *Erasure {
	c := *e
	c.Topics, c.Nodes = slices.Clone(e.Topics), slices.Clone(e.Nodes)
	for k := range c.Topics {
		c.Topics[k].Partitions = slices.Clone(c.Topics[k].Partitions)
	}
	return &c
}

// All returns the erasures. The caller does not change them.
func (l *Erasures) All() []*Erasure {
	if l == nil {
		return nil
	}
	return l.all
}

// Get returns the erasure with an id, or nil.
func (l *Erasures) Get(id string) *Erasure {
	for _, e := range l.All() {
		if e.ID == id {
			return e
		}
	}
	return nil
}

// After returns the erasures that a partition with a token has yet to apply. With an unknown token, these are all that
// concern it (rule I2).
func (l *Erasures) After(topic TopicID, partition int32, token uint64) (pending []*Erasure) {
	for _, e := range slices.Backward(l.All()) {
		if e.Token == token {
			break
		}
		t := e.Topic(topic)
		if p := t.Partition(partition); p != nil && (p.End > 0 || t.DeadLetters) {
			pending = append(pending, e)
		}
	}
	slices.Reverse(pending)
	return pending
}

// Has reports whether an erasure, or an import of it, applies to a topic.
func (l *Erasures) Has(e *Erasure, topic TopicID) bool {
	return slices.ContainsFunc(l.All(), func(own *Erasure) bool {
		return own.FirstID() == e.FirstID() && own.Topic(topic) != nil
	})
}

// WithErasuresRepeated returns the Image in which no partition's token is known any more, so that all are searched
// again. A recovery may have skipped the entry of a rewrite (rule S17). salt is random.
func (i *Image) WithErasuresRepeated(salt string) *Image {
	if i.Erasures == nil {
		return i
	}
	img := *i
	img.Erasures = &Erasures{}
	for _, e := range i.Erasures.all {
		c, sum := *e, Fingerprint([]byte(salt), []byte(e.ID))
		c.Token = binary.BigEndian.Uint64(sum[:]) | 1
		img.Erasures.all = append(img.Erasures.all, &c)
	}
	return &img
}

// HasErased implements feature.Metadata.
func (d downgraded) HasErased() bool { return d.w.img.Erasures != nil }

// DropCloneSources implements feature.Metadata.
func (d downgraded) DropCloneSources() {
	for _, t := range slices.Collect(d.w.img.Topics()) {
		if !t.Source.IsZero() {
			d.w.ownTopic(t).Source = TopicID{}
		}
	}
}
