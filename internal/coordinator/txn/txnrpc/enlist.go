package txnrpc

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/txn"
	"chronik/internal/storage/txnmarker"
)

// enlistWait bounds the search for a coordinator that serves. Meanwhile the client's connection waits.
const enlistWait = 5 * time.Second

// enlistPause is the time between two attempts, unless a leader changes before.
const enlistPause = 50 * time.Millisecond

// maxTransactionalID is the length of the longest string in Kafka's protocol.
const maxTransactionalID = 1<<15 - 1

// enlisted is the answer of a coordinator.
type enlisted struct {
	txnRef txnmarker.TxnRef
	err    error
}

// Enlist asks the coordinator of a transactional id whether a producer may write. It searches for a coordinator that
// serves, for at most enlistWait.
func (l *Link) Enlist(ctx context.Context, e txn.Enlist) (txnmarker.TxnRef, error) {
	ctx, cancel := context.WithTimeout(ctx, enlistWait)
	defer cancel()
	for {
		changed := l.opt.Leaders.Changed()
		got := l.enlist(ctx, e)
		if !txn.IsElsewhere(got.err) {
			return got.txnRef, got.err
		}
		select {
		case <-changed:
		case <-time.After(enlistPause):
		case <-ctx.Done():
			return txnmarker.TxnRef{}, got.err
		}
	}
}

// enlist asks the coordinator once.
func (l *Link) enlist(ctx context.Context, e txn.Enlist) enlisted {
	shards := l.opt.Metadata.Image().TxnCoordinators
	if len(shards) == 0 {
		return enlisted{err: kerr.CoordinatorNotAvailable}
	}
	group := shards[metadata.ShardOf(e.TransactionalID, int32(len(shards)))].RaftGroup
	answers := make(chan enlisted, 1)
	switch leader := l.opt.Leaders.Get(group).Node; leader {
	case 0:
		return enlisted{err: kerr.CoordinatorNotAvailable}
	case l.opt.Node:
		l.enlistHere(ctx, group, e, func(t txnmarker.TxnRef, err error) { answers <- enlisted{t, err} })
	default:
		l.questions.ask(leader, questionEnlist, encodeEnlist(group, e), func(answer []byte, err error) {
			if err != nil {
				answers <- enlisted{err: kerr.CoordinatorNotAvailable}
				return
			}
			answers <- decodeEnlisted(answer)
		})
	}
	select {
	case got := <-answers:
		return got
	case <-ctx.Done():
		return enlisted{err: kerr.CoordinatorNotAvailable}
	}
}

// enlistHere gives the request to the coordinator on this node.
func (l *Link) enlistHere(
	ctx context.Context, group ident.RaftGroupID, e txn.Enlist, reply func(txnmarker.TxnRef, error),
) {
	if c := l.opt.TxnCoordinators.Get(group); c != nil {
		c.Enlist(ctx, e, reply)
		return
	}
	reply(txnmarker.TxnRef{}, kerr.NotCoordinator)
}

// serveEnlist answers a question of another node.
func (l *Link) serveEnlist(body []byte, answer func([]byte)) error {
	group, e, err := decodeEnlist(body)
	if err != nil {
		return err
	}
	l.enlistHere(l.opt.Life, group, e, func(t txnmarker.TxnRef, err error) { answer(encodeEnlisted(enlisted{t, err})) })
	return nil
}

// encodeEnlist encodes a request: the coordinator's group (8 bytes), the transactional id with its length (a varint),
// the producer id (8) and epoch (2), 1 if the participants are added (1), and the participants' groups (8 each).
func encodeEnlist(group ident.RaftGroupID, e txn.Enlist) []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(group))
	b = codec.AppendBytes(b, e.TransactionalID)
	b = binary.BigEndian.AppendUint64(b, uint64(e.ProducerID))
	b = binary.BigEndian.AppendUint16(b, uint16(e.Epoch))
	b = codec.AppendFlag(b, e.Add)
	for _, g := range e.RaftGroups {
		b = binary.BigEndian.AppendUint64(b, uint64(g))
	}
	return b
}

func decodeEnlist(b []byte) (ident.RaftGroupID, txn.Enlist, error) {
	r := codec.NewReader(b, errQuestion)
	group := ident.RaftGroupID(r.U64("coordinator"))
	e := txn.Enlist{
		TransactionalID: string(r.BytesUvarint(maxTransactionalID, "transactional id")),
		ProducerID:      int64(r.U64("producer id")), Epoch: int16(r.U16("epoch")), Add: r.U8("add") == 1,
	}
	e.RaftGroups = make([]ident.RaftGroupID, 0, r.Len()/8)
	for r.Len() > 0 {
		e.RaftGroups = append(e.RaftGroups, ident.RaftGroupID(r.U64("participant")))
	}
	return group, e, r.End()
}

// encodeEnlisted encodes an answer: Kafka's error code (2 bytes) or 0, and then the TxnRef.
func encodeEnlisted(a enlisted) []byte {
	if a.err == nil {
		return a.txnRef.Append([]byte{0, 0})
	}
	code := kerr.UnknownServerError.Code
	if k, ok := errors.AsType[*kerr.Error](a.err); ok {
		code = k.Code
	}
	return binary.BigEndian.AppendUint16(nil, uint16(code))
}

func decodeEnlisted(b []byte) enlisted {
	r := codec.NewReader(b, errQuestion)
	if code := int16(r.U16("error code")); !r.Failed() && code != 0 {
		return enlisted{err: kerr.ErrorForCode(code)}
	}
	t := txnmarker.Read(&r)
	return enlisted{t, r.End()}
}
