package partition

import (
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/ordered"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// A restore changes a state before the state has a Raft group. The changes count as the new group's first entry.

// OpenMarkers returns an abort marker for each open transaction, except those of a mirror's source.
func (s *StateMachine) OpenMarkers() []txnmarker.Marker {
	var ms []txnmarker.Marker
	s.open.Scan(func(_, id int64) bool {
		p, _ := s.table.Get(id)
		if open := p.transactions().open; open != ofSource {
			ms = append(ms, txnmarker.Marker{TxnRef: open, ProducerID: id, Epoch: p.epoch})
		}
		return true
	})
	return ms
}

// Segments returns the segments of the log, the remote ones first.
func (s *StateMachine) Segments() []segment.Info { return s.view.Load().log.Segments() }

// MarkOffline applies markers to a state that has no Raft group yet.
func (s *StateMachine) MarkOffline(index ident.Index, term ident.Term, ms []txnmarker.Marker) error {
	return s.applyOffline(index, term, KindMarkers, encodeMarkers(time.Now().UnixMilli(), ms))
}

// AppendOffline appends a batch without a producer id to a state that has no Raft group yet.
func (s *StateMachine) AppendOffline(index ident.Index, term ident.Term, batch []byte) error {
	return s.applyOffline(index, term, KindBatch, batch)
}

// applyOffline leaves the partition's time as it is, because only leaders advance it.
func (s *StateMachine) applyOffline(index ident.Index, term ident.Term, kind Kind, payload []byte) error {
	results, err := s.Apply([]raftgroup.Entry{{Index: index, Term: term, Data: encodeEntry(kind, s.maxTime, payload)}})
	if err != nil {
		return err
	}
	return results[0].(*outcome).err
}

// Transactions returns the progress of each transactional producer, except those of a mirror's source.
func (s *StateMachine) Transactions() map[int64]txnmarker.Progress { return txnProgress(s.table) }

// ReadTransactions is StateMachine.Transactions for the blob of a backup.
func ReadTransactions(blob []byte) (map[int64]txnmarker.Progress, error) {
	s, err := decodeState(blob)
	if err != nil {
		return nil, err
	}
	return txnProgress(s.producers), nil
}

func txnProgress(table *ordered.Map[int64, *producer]) map[int64]txnmarker.Progress {
	all := map[int64]txnmarker.Progress{}
	table.Scan(func(id int64, p *producer) bool {
		txn := p.transactions()
		if txn.open != ofSource && (txn.isOpen() || !txn.ended.IsZero()) {
			all[id] = txnmarker.Progress{Ended: txn.ended, Open: txn.open}
		}
		return true
	})
	return all
}
