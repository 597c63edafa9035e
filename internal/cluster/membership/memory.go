package membership

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftlog"
)

// Memory is the state that a node keeps outside of its groups, in the raftlog's node record: the highest boot and LSN
// that it saw of each data directory (correctness rule 18), and the highest creation that was ever durable here (rule
// 8).
//
//	0  1  version, 1
//	1  8  highest metadata index of any creation on this data directory, big-endian
//	9  …  identity.Tracker's encoding
type Memory struct {
	log    *raftlog.Log
	opened uint64 // the last LSN that is known to have been durable when the log was opened
	// Tracker has the newest states of other data directories that this node has seen.
	Tracker *identity.Tracker

	mu      sync.Mutex
	upTo    ident.Index
	written string // the content of the log's node record
	// births is the content of the record without LSNs, at the time when it was written.
	births string
	at     time.Time
	// kept has the boot and run of each data directory that the log's durable record holds.
	kept map[ident.DirectoryID]life
}

// life identifies one run of a data directory.
type life struct{ boot, run uint64 }

const memoryVersion = 1

// OpenMemory reads the record in the raftlog.
func OpenMemory(log *raftlog.Log) (*Memory, error) {
	m := &Memory{
		log: log, opened: log.Recovery().LastLSN, Tracker: identity.NewTracker(), kept: map[ident.DirectoryID]life{},
	}
	blob := log.NodeBlob()
	if len(blob) > 0 {
		if err := codec.CheckVersion(int(blob[0]), memoryVersion); err != nil {
			return nil, fmt.Errorf("node record in the raftlog: %w", err)
		}
		if len(blob) < 9 {
			return nil, fmt.Errorf("node record of %d bytes: truncated", len(blob))
		}
		m.upTo = ident.Index(binary.BigEndian.Uint64(blob[1:]))
		if err := m.Tracker.Decode(blob[9:]); err != nil {
			return nil, fmt.Errorf("node record: %w", err)
		}
		m.written = string(blob)
		for _, s := range m.Tracker.Sightings() {
			m.kept[s.DirectoryID] = life{s.Boot, s.Run}
		}
	}
	for _, c := range log.Creations() {
		m.upTo = max(m.upTo, c.CreatedAt)
	}
	return m, nil
}

// CreatedUpTo returns the highest metadata index of a creation that was ever durable here.
func (m *Memory) CreatedUpTo() ident.Index {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.upTo
}

// Created records that all creations up to index are durable in the log.
func (m *Memory) Created(index ident.Index) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.upTo = max(m.upTo, index)
}

// greeted records a peer's Hello and returns once this run of the peer's data directory is durable here. From now on
// the peer may acknowledge entries that only this node sees. If this node then forgot the run, it would
// accept an older copy of the peer's disk, and the two would be a majority without the acknowledged entries. If the
// data directory is older than its last known state, greeted changes nothing and returns the reason. So the start of a
// node costs each peer one sync. LSNs are saved later (lsnEvery), so an older copy that was taken within the same run
// may stay unnoticed.
func (m *Memory) greeted(h identity.Hello) (behind string, err error) {
	if behind := m.Tracker.Greeted(h); behind != "" {
		return behind, nil
	}
	now := life{h.Boot, h.Run}
	m.mu.Lock()
	known := m.kept[h.DirectoryID] == now
	m.mu.Unlock()
	if known {
		return "", nil
	}
	if err := m.Persist(); err != nil {
		return "", fmt.Errorf("node record: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kept[h.DirectoryID] = now
	return "", nil
}

// Save writes the record if it changed. done, if not nil, is called when the record is durable.
func (m *Memory) Save(done func(error)) {
	m.mu.Lock()
	defer m.mu.Unlock() // also while the record is queued: an older record must not follow a newer one
	blob := binary.BigEndian.AppendUint64([]byte{memoryVersion}, uint64(m.upTo))
	blob = append(blob, m.Tracker.Encode()...)
	same := string(blob) == m.written
	m.written = string(blob)
	if same && done == nil {
		return
	}
	m.log.PutNode(blob, done)
}

// lsnEvery is the highest age of the LSNs in the record. Each record raises this node's own LSN, so without a limit
// two idle nodes would cause each other's records forever.
const lsnEvery = 10 * time.Second

// saveIfDue saves the record at once if a data directory or a boot is new, otherwise after lsnEvery.
func (m *Memory) saveIfDue() {
	births := ""
	for _, s := range m.Tracker.Sightings() {
		births += fmt.Sprintf("%s %d %d,", s.DirectoryID, s.Boot, s.Run)
	}
	m.mu.Lock()
	births += fmt.Sprint(m.upTo)
	due := births != m.births || time.Since(m.at) >= lsnEvery
	if due {
		m.births, m.at = births, time.Now()
	}
	m.mu.Unlock()
	if due {
		m.Save(nil)
	}
}

// Persist writes the record and waits until it is durable.
func (m *Memory) Persist() error {
	done := make(chan error, 1)
	m.Save(func(err error) { done <- err })
	return <-done
}

// manySightings is the number of remembered data directories above which replaced ones are forgotten.
const manySightings = 1024

// Forget forgets data directories that the metadata has replaced, once there are many. Their replicas are retired, so
// they can break no promise if they come back. A node that comes back with such a data directory learns that it was
// replaced.
func (m *Memory) Forget(img *metadata.Image) {
	if img.ClusterID == "" || len(m.Tracker.Sightings()) <= manySightings {
		return
	}
	named := map[ident.DirectoryID]bool{}
	for _, b := range img.Brokers() {
		named[b.DirectoryID] = true
		for _, r := range img.PartitionsOn(b.Node) {
			named[r.DirectoryID] = true // lost ones count until they are replaced
		}
	}
	m.Tracker.Forget(func(id ident.DirectoryID) bool { return named[id] })
}
