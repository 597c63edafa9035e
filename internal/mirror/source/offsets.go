package source

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The ends of a log, for Offsets.
const (
	Latest   = -1
	Earliest = -2
	// EarliestLocal is the first offset that is not only in tiered storage.
	EarliestLocal = -4
)

// errNoAnswer is the error of a partition that an answer leaves out.
var errNoAnswer = errors.New("the source has not answered for the partition")

// Offset is the answer of Offsets and EpochEnds for a partition.
type Offset struct {
	Err    error
	Offset int64
	Epoch  int32
}

// results has the answers in the order of the asks.
type results struct {
	all   []Offset
	index map[Key]int
}

func newResults(asks []Ask) results {
	r := results{make([]Offset, len(asks)), make(map[Key]int, len(asks))}
	for i := range asks {
		r.all[i].Err, r.index[asks[i].Key] = errNoAnswer, i
	}
	return r
}

func (r results) set(key Key, code int16, offset int64, epoch int32) {
	if i, ok := r.index[key]; ok {
		r.all[i] = Offset{kerr.ErrorForCode(code), offset, epoch}
	}
}

// byTopic returns the indexes of the asks for each topic.
func byTopic(asks []Ask) map[string][]int {
	all := map[string][]int{}
	for i := range asks {
		all[asks[i].Topic] = append(all[asks[i].Topic], i)
	}
	return all
}

// Offsets returns one end of the log of each partition. With an error, some may still have an answer.
func Offsets(ctx context.Context, to kmsg.Requestor, asks []Ask, end int64) ([]Offset, error) {
	req, got := kmsg.NewPtrListOffsetsRequest(), newResults(asks)
	for topic, indexes := range byTopic(asks) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, i := range indexes {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
				Partition: asks[i].Partition, CurrentLeaderEpoch: asks[i].Epoch, Timestamp: end,
			})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, to)
	if resp == nil {
		return got.all, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || p.Offset >= 0 {
				got.set(Key{t.Topic, p.Partition}, p.ErrorCode, p.Offset, p.LeaderEpoch)
			}
		}
	}
	return got.all, err
}

// EpochEnds returns, for each partition, the newest epoch up to the one in epochs, and the offset at which it has
// ended. With an error, some may still have an answer.
func EpochEnds(ctx context.Context, to kmsg.Requestor, asks []Ask, epochs []int32) ([]Offset, error) {
	req, got := kmsg.NewPtrOffsetForLeaderEpochRequest(), newResults(asks)
	req.ReplicaID = -1
	for topic, indexes := range byTopic(asks) {
		t := kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic}
		for _, i := range indexes {
			t.Partitions = append(t.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: asks[i].Partition, CurrentLeaderEpoch: asks[i].Epoch, LeaderEpoch: epochs[i],
			})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, to)
	if resp == nil {
		return got.all, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			got.set(Key{t.Topic, p.Partition}, p.ErrorCode, p.EndOffset, p.LeaderEpoch)
		}
	}
	return got.all, err
}
