package wire

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

func TestShareFetchIsEncodedAsByKmsgWithoutACopy(t *testing.T) {
	for version := range int16(2) {
		records := testkit.Noise(1, minCut)
		resp := &kmsg.ShareFetchResponse{
			Version: version, ThrottleMillis: 1, ErrorCode: 2, ErrorMessage: new("three"),
			AcquisitionLockTimeoutMillis: 4,
			NodeEndpoints: []kmsg.ShareFetchResponseNodeEndpoint{
				{NodeID: 5, Host: "six", Port: 7, Rack: new("eight")}, {NodeID: 9},
			},
			Topics: []kmsg.ShareFetchResponseTopic{{}, {
				TopicID: [16]byte{10},
				Partitions: []kmsg.ShareFetchResponseTopicPartition{{Records: []byte{}}, {Records: []byte("short")}, {
					Partition: 11, ErrorCode: 12, ErrorMessage: new(""), AcknowledgeErrorCode: 13,
					AcknowledgeErrorMessage: new("fourteen"), Records: records,
					CurrentLeader: kmsg.ShareFetchResponseTopicPartitionCurrentLeader{LeaderID: 15, LeaderEpoch: 16},
					AcquiredRecords: []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{
						{FirstOffset: 17, LastOffset: 18, DeliveryCount: 19}, {},
					},
				}},
			}},
		}
		var g gather
		testkit.NoErr(t, g.response(&pending{key: resp.Key(), resp: resp}))
		got, want := bytes.Join(slicesOf(&g), nil)[9:], resp.AppendTo(nil)
		if !bytes.Equal(got, want) || g.cutBytes != len(records) || sizeHint(resp) < len(want) {
			t.Errorf("version %d: %d bytes without a copy, size %d\n got %x\nwant %x", version, g.cutBytes,
				sizeHint(resp), got, want)
		}
	}
}
