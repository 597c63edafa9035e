package wire

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// sizeOfItem is the approximate size of the fixed fields of an array's element, encoded or in memory.
	sizeOfItem = 128
	// sizeOfRest is the approximate size of the fields outside of arrays.
	sizeOfRest = 512
)

// sizeHint returns the approximate size of a response, encoded or in memory, whichever is more. It limits the waiting
// answers of a connection and the size of one write. Frequent responses are estimated by counts and names, which costs
// far less than a walk through their fields.
func sizeHint(resp kmsg.Response) int {
	switch r := resp.(type) {
	case *kmsg.FetchResponse:
		return sizeOfRest + fetchSize(r)
	case *kmsg.ShareFetchResponse:
		return sizeOfRest + shareFetchSize(r)
	case *kmsg.ProduceResponse:
		return sizeOfRest + produceSize(r)
	case *kmsg.MetadataResponse:
		return sizeOfRest + metadataSize(r)
	case *kmsg.ListOffsetsResponse:
		return sizeOfRest + sum(r.Topics, func(t *kmsg.ListOffsetsResponseTopic) int {
			return len(t.Topic) + sizeOfItem*len(t.Partitions)
		})
	case *kmsg.OffsetCommitResponse:
		return sizeOfRest + sum(r.Topics, func(t *kmsg.OffsetCommitResponseTopic) int {
			return len(t.Topic) + sizeOfItem*len(t.Partitions)
		})
	case *kmsg.OffsetFetchResponse:
		return sizeOfRest + offsetFetchSize(r)
	case *kmsg.JoinGroupResponse:
		return sizeOfRest + sum(r.Members, func(m *kmsg.JoinGroupResponseMember) int {
			return len(m.MemberID) + text(m.InstanceID) + len(m.ProtocolMetadata)
		})
	case *kmsg.SyncGroupResponse:
		return sizeOfRest + len(r.MemberAssignment)
	}
	return sizeOfRest + int(referred(reflect.ValueOf(resp)))
}

// referred returns the bytes that a part of a response refers to. Shared ones count each time, as in the encoding.
func referred(v reflect.Value) (n int64) {
	switch v.Kind() {
	case reflect.String:
		return int64(v.Len())
	case reflect.Pointer:
		if !v.IsNil() {
			return int64(v.Type().Elem().Size()) + referred(v.Elem())
		}
	case reflect.Slice:
		n = int64(v.Len()) * int64(v.Type().Elem().Size())
		if kind := v.Type().Elem().Kind(); kind == reflect.Struct || kind == reflect.String {
			for i := range v.Len() {
				n += referred(v.Index(i))
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			n += referred(v.Field(i))
		}
	case reflect.Map: // of tagged fields
		if v.Len() > 0 {
			for _, value := range v.Seq2() {
				n += referred(value)
			}
		}
	default:
	}
	return n
}

// sum adds up the sizes of all elements. size returns the size of an element without its fixed fields.
func sum[T any](s []T, size func(*T) int) int {
	n := sizeOfItem * len(s)
	for i := range s {
		n += size(&s[i])
	}
	return n
}

func text(s *string) int {
	if s == nil {
		return 0
	}
	return len(*s)
}

func fetchSize(r *kmsg.FetchResponse) int {
	n := 0
	for i := range r.Topics {
		n += 64 + len(r.Topics[i].Topic)
		for j := range r.Topics[i].Partitions {
			p := &r.Topics[i].Partitions[j]
			n += 64 + len(p.RecordBatches) + 32*len(p.AbortedTransactions)
		}
	}
	return n
}

func produceSize(r *kmsg.ProduceResponse) int {
	return sum(r.Topics, func(t *kmsg.ProduceResponseTopic) int {
		return len(t.Topic) + sum(t.Partitions, func(p *kmsg.ProduceResponseTopicPartition) int {
			return text(p.ErrorMessage) + len(p.ErrorRecords)*(sizeOfItem+text(p.ErrorMessage))
		})
	})
}

func metadataSize(r *kmsg.MetadataResponse) int {
	return sizeOfItem*len(r.Brokers) + sum(r.Topics, func(t *kmsg.MetadataResponseTopic) int {
		return text(t.Topic) + sum(t.Partitions, func(p *kmsg.MetadataResponseTopicPartition) int {
			return 4 * (len(p.Replicas) + len(p.ISR) + len(p.OfflineReplicas))
		})
	})
}

func offsetFetchSize(r *kmsg.OffsetFetchResponse) int {
	n := sum(r.Topics, func(t *kmsg.OffsetFetchResponseTopic) int {
		return len(t.Topic) + sum(t.Partitions,
			func(p *kmsg.OffsetFetchResponseTopicPartition) int { return text(p.Metadata) })
	})
	return n + sum(r.Groups, func(g *kmsg.OffsetFetchResponseGroup) int {
		return len(g.Group) + sum(g.Topics, func(t *kmsg.OffsetFetchResponseGroupTopic) int {
			return len(t.Topic) + sum(t.Partitions,
				func(p *kmsg.OffsetFetchResponseGroupTopicPartition) int { return text(p.Metadata) })
		})
	})
}
