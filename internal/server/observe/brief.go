package observe

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/health"
)

// methodBrief asks a node for its brief. The request may have the tag of the last answer (8 bytes). If the
// state still has this tag, the answer leaves it out.
var methodBrief = peers.Method[[]byte, brief]{Name: "admin.brief", Timeout: stateTimeout}

// brief is the state of a node in few bytes, because most replicas of a large cluster have nothing to report.
type brief struct {
	// State has all but the ordinary replicas.
	State state `json:"state"`
	// Ordinary has ordinaryFields numbers for each ordinary replica: its id, its term and its applied index; then 1,
	// the first offset, the high watermark and the size if it leads, and otherwise zeros.
	Ordinary []uint64 `json:"ordinary"`
	// Remote has the remote bytes of the ordinary replicas that lead and have some, by their ids.
	Remote map[uint64]int64 `json:"cold,omitempty"`
	Lag    []api.GroupLag   `json:"lag"`
	// LastUpload is the Unix time of the last success of the object store; 0: there was none.
	LastUpload int64 `json:"last_upload"`
	// Tag stays the same while package health sees the same state. It is 0 if the state is large or has no tag.
	Tag uint64 `json:"tag,omitempty"`
	// Same: the state has the tag of the request. The answer has only the disk and the object store.
	Same bool `json:"same,omitempty"`
}

const ordinaryFields = 7

// brief returns the state of this node.
func (v *View) brief() *brief {
	b := &brief{Ordinary: []uint64{}, Remote: map[uint64]int64{}}
	b.State = state{Replicas: v.replicasHead(), Transfers: v.Transfers()}
	b.Lag = v.opt.Lag.Worst()
	b.LastUpload = v.opt.Backup.LastSuccess()
	moving := map[string]bool{}
	for p := range v.opt.Metadata.Image().RaftGroups() {
		if p.Move != nil {
			moving[p.Name()] = true
		}
	}
	rs := &b.State.Replicas
	v.eachRow(func(r *api.Replica, retired bool) {
		switch {
		case retired:
			rs.Retired = append(rs.Retired, *r)
		case !isOrdinary(r) || moving[r.RaftGroup]:
			rs.Replicas = append(rs.Replicas, *r)
		case r.Role == "leader":
			b.Ordinary = append(b.Ordinary, r.ReplicaID, r.Term, r.AppliedIndex, 1, uint64(r.LogStartOffset),
				uint64(r.HighWatermark), uint64(r.SizeBytes))
			if r.Tier != nil {
				b.Remote[r.ReplicaID] = r.Tier.RemoteBytes
			}
		default:
			b.Ordinary = append(b.Ordinary, r.ReplicaID, r.Term, r.AppliedIndex, 0, 0, 0, 0)
		}
	})
	b.Tag = b.tag()
	return b
}

// manyEntries is the lag from which package health reports a replica.
const manyEntries = 1000

// isOrdinary reports whether package health needs no details of a replica.
func isOrdinary(r *api.Replica) bool {
	votes := r.Role == "leader" || r.Role == "follower"
	if r.State != "running" || !votes || r.Transfer != nil || r.OldestTransaction != nil {
		return false
	}
	if r.MirrorWaits != "" || r.Compaction != nil && r.Compaction.State == api.CompactionFailed {
		return false
	}
	if !r.Tier.IsQuiet() || r.FutureRecordMs != 0 || r.Reason != "" {
		return false
	}
	return !slices.ContainsFunc(r.Followers, func(f api.Follower) bool {
		return f.Alive && (f.LagEntries >= manyEntries || f.Late)
	})
}

// tagSeed makes tags of different processes differ.
var tagSeed = maphash.MakeSeed()

// maxTagged is the number of rows up to which a state has a tag. A state with more of them changes all the time.
const maxTagged = 100

func (b *brief) tag() uint64 {
	st := b.State
	rs := &st.Replicas
	if len(rs.Replicas)+len(rs.Retired)+len(rs.WithoutQuorum)+len(st.Transfers) > maxTagged {
		return 0
	}
	// The verdict does not depend on these numbers.
	if rs.Disk != nil {
		rs.Disk = &api.Disk{State: rs.Disk.State, Problem: rs.Disk.Problem}
	}
	if rs.ObjectStore != nil {
		store := *rs.ObjectStore
		store.Behind = 0
		if max(store.ClockAheadSeconds, -store.ClockAheadSeconds) < health.ClockSeconds {
			store.ClockAheadSeconds = 0
		}
		rs.ObjectStore = &store
	}
	text, err := json.Marshal(st)
	if err != nil {
		return 0
	}
	for at := 0; at < len(b.Ordinary); at += ordinaryFields {
		text = binary.BigEndian.AppendUint64(text, b.Ordinary[at])
		text = binary.BigEndian.AppendUint64(text, b.Ordinary[at+1])
		text = append(text, byte(b.Ordinary[at+3]))
	}
	return max(1, maphash.Bytes(tagSeed, text))
}

// briefSince returns the state of this node, without the parts that the owner of the tag knows.
func (v *View) briefSince(tag uint64) *brief {
	b := v.brief()
	if tag == 0 || tag != b.Tag {
		return b
	}
	rs := &b.State.Replicas
	return &brief{
		State: state{Replicas: api.Replicas{Node: rs.Node, Disk: rs.Disk, ObjectStore: rs.ObjectStore}},
		Lag:   b.Lag, LastUpload: b.LastUpload, Tag: b.Tag, Same: true,
	}
}

func (v *View) serveBrief(_ context.Context, req []byte) (brief, error) {
	tag := uint64(0)
	if len(req) == 8 {
		tag = binary.BigEndian.Uint64(req)
	}
	return *v.briefSince(tag), nil
}

// check returns an error for a peer's brief that complete cannot read.
func (b *brief) check() error {
	if len(b.Ordinary)%ordinaryFields != 0 {
		return fmt.Errorf("%d numbers about replicas, want a multiple of %d", len(b.Ordinary), ordinaryFields)
	}
	return nil
}

// askBrief asks a node for its brief. With a tag other than 0, the answer may be that the state is the same.
func (v *View) askBrief(ctx context.Context, node int32, tag uint64) (*brief, error) {
	var req []byte
	if tag != 0 {
		req = binary.BigEndian.AppendUint64(req, tag)
	}
	b, err := methodBrief.Ask(ctx, v.opt.Self, ident.NodeID(node), req)
	if errors.Is(err, peers.ErrOldRelease) {
		var st api.State
		st, err = v.askState(ctx, node)
		b.State = state(st)
	}
	if err == nil {
		err = b.check()
	}
	if err != nil {
		return nil, err
	}
	return &b, nil
}

// briefAnswer is the answer of one node: either a brief or an error.
type briefAnswer struct {
	brief *brief
	err   error
}

// askBriefs asks all other nodes at the same time.
func (v *View) askBriefs(ctx context.Context, tags map[int32]uint64) map[int32]briefAnswer {
	out := map[int32]briefAnswer{}
	v.askEach(ctx, NodeIDs(v.opt.Others()), tags, out)
	return out
}

// askAgain replaces the answers that leave out the state.
func (v *View) askAgain(ctx context.Context, answers map[int32]briefAnswer) {
	var same []int32
	for node, a := range answers {
		if a.brief != nil && a.brief.Same {
			same = append(same, node)
		}
	}
	v.askEach(ctx, same, nil, answers)
}

func (v *View) askEach(ctx context.Context, nodes []int32, tags map[int32]uint64, out map[int32]briefAnswer) {
	answers := task.Map(nodes, func(node int32) briefAnswer {
		b, err := v.askBrief(ctx, node, tags[node])
		return briefAnswer{b, err}
	})
	for i, node := range nodes {
		out[node] = answers[i]
	}
}
