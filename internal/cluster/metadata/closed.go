package metadata

import (
	"bytes"

	"chronik/internal/base/ident"
)

// This file lets a restore replace a topic that a client has created on demand. Package clone has the rules.

// onDemandMark ends the id of each topic that is created on demand. A field of the topic would keep almost every
// cluster from going back to an older release.
const onDemandMark = "\x6a\xeb\x68\x0d"

// NewOnDemandID returns a random id for a topic that is created because a client has asked for a missing one.
func NewOnDemandID() TopicID {
	id := NewTopicID()
	copy(id[len(id)-len(onDemandMark):], onDemandMark)
	return id
}

// OnDemand reports whether the topic was created on demand, and has got no settings since. It is false for the topics
// that release 0.6 or an older one has created.
func (t *Topic) OnDemand() bool {
	return bytes.HasSuffix(t.ID[:], []byte(onDemandMark)) && t.Mirroring == nil && len(t.Configs) == 0
}

// CloseTopic sets Topic.Closed. It is refused if the topic is closed already. No result.
type CloseTopic struct {
	Topic TopicID `json:"topic"`
}

// Kind implements Command.
func (*CloseTopic) Kind() string { return "close_topic" }

func (w *work) closeTopic(c *CloseTopic) *Error {
	t := w.img.TopicByID(c.Topic)
	switch {
	case t == nil:
		return ErrUnknownTopicID.with("no topic has the id %s", c.Topic)
	case t.Closed != 0:
		return t.beingReplaced()
	}
	w.ownTopic(t).Closed = w.img.Index
	return nil
}

func (t *Topic) beingReplaced() *Error {
	return ErrStaleGeneration.with("topic %s is about to be deleted, or replaced by a restore", t.Name)
}

// ReopenTopic clears Topic.Closed, if that still has this value. No result.
type ReopenTopic struct {
	Topic  TopicID     `json:"topic"`
	Closed ident.Index `json:"closed"`
}

// Kind implements Command.
func (*ReopenTopic) Kind() string { return "reopen_topic" }

func (w *work) reopenTopic(c *ReopenTopic) *Error {
	if t := w.img.TopicByID(c.Topic); t != nil && t.Closed == c.Closed {
		w.ownTopic(t).Closed = 0
	}
	return nil
}

// checkReplaced returns the topic whose place a new one takes, or nil.
func (w *work) checkReplaced(n *NewTopic) (old *Topic, err *Error) {
	if n.RestoredAt == 0 || n.Replaces == 0 {
		return w.checkMirroring(n)
	}
	if old = w.img.Topic(n.Name); old == nil || old.Closed != n.Replaces { // rule K10
		return nil, ErrStaleGeneration.with("topic %s has changed meanwhile", n.Name)
	}
	return old, nil
}
