package kafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

type cursor = kmsg.DescribeTopicPartitionsRequestCursor

func pageOf(limit int32, from *cursor, topics ...string) *kmsg.DescribeTopicPartitionsRequest {
	req := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: limit, Cursor: from}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
	}
	return req
}

// pageText returns the topics of a page with their partitions or errors, and the cursor.
func pageText(resp *kmsg.DescribeTopicPartitionsResponse) string {
	var words []string
	for _, t := range resp.Topics {
		word := *t.Topic + ":"
		if t.ErrorCode != 0 {
			word += kerr.TypedErrorForCode(t.ErrorCode).Message
		}
		for _, p := range t.Partitions {
			word += fmt.Sprint(p.Partition)
		}
		words = append(words, word)
	}
	if next := resp.NextCursor; next != nil {
		words = append(words, fmt.Sprintf("next=%s-%d", next.Topic, next.Partition))
	}
	return strings.Join(words, " ")
}

func init() {
	on(func(int16) kmsg.Request { return pageOf(10, nil, "orders") },
		func(t *testing.T, _ int16, resp *kmsg.DescribeTopicPartitionsResponse) {
			if got := pageText(resp); got != "orders:01" || resp.Topics[0].TopicID != preparedID {
				t.Errorf("%s: %+v", got, resp)
			}
		})
	requirements = append(requirements,
		tested{key: kmsg.DescribeTopicPartitions, needs: []need{needOf(noTopic, acl.Describe, acl.Topic)}},
		tested{
			name: "all topics", key: kmsg.DescribeTopicPartitions, needs: []need{needOf(nil, acl.Describe, acl.Topic)},
			request: func(int16) kmsg.Request { return pageOf(10, nil) },
		})
}

func TestPagesOfPartitions(t *testing.T) {
	h, f := newHandler(t)
	f.topic("a", 3, nil)
	f.topic("c", 2, nil)
	at := func(topic string, partition int32) *cursor { return &cursor{Topic: topic, Partition: partition} }
	for _, tc := range []struct {
		req  *kmsg.DescribeTopicPartitionsRequest
		want string
	}{
		{pageOf(5, nil), "a:012 c:01"},
		{pageOf(4, nil, "c", "a", "c"), "a:012 c:0 next=c-1"},
		{pageOf(3, nil), "a:012 next=c-0"},
		{pageOf(3, nil, "a", "b"), "a:012 next=b-0"},
		{pageOf(-1, nil), "a:0 next=a-1"},
		{pageOf(1, at("a", 1)), "a:1 next=a-2"},
		{pageOf(9, at("a", 2), "a", "c"), "a:2 c:01"},
		{pageOf(9, at("a", 1<<31-1)), "a: c:01"},
		{pageOf(9, at("b", 1)), "c:01"},
		{pageOf(9, at("c", 1), "a", "c"), "c:1"},
		{pageOf(9, nil, "c", "b", "a/b"), "a/b:INVALID_TOPIC_EXCEPTION b:UNKNOWN_TOPIC_OR_PARTITION c:01"},
		{pageOf(9, at("b", 0), "a", "c"), "a:INVALID_REQUEST c:INVALID_REQUEST"},
		{pageOf(9, at("a", -1), "a"), "a:INVALID_REQUEST"},
	} {
		if got := pageText(roundTrip[*kmsg.DescribeTopicPartitionsResponse](t, h, tc.req)); got != tc.want {
			t.Errorf("%+v from %+v: got %q, want %q", tc.req, tc.req.Cursor, got, tc.want)
		}
	}
	if f.Image().Topic("b") != nil {
		t.Error("an unknown topic was created")
	}
	f.topic("large", maxPagePartitions+1, nil)
	resp := roundTrip[*kmsg.DescribeTopicPartitionsResponse](t, h, pageOf(1<<31-1, nil, "large"))
	if n := len(resp.Topics[0].Partitions); n != maxPagePartitions || resp.NextCursor == nil {
		t.Errorf("%d partitions, then %+v", n, resp.NextCursor)
	}
}

// TestPagesHideTopics: neither an error nor the cursor shows whether a forbidden topic exists.
func TestPagesHideTopics(t *testing.T) {
	h, f := newHandler(t)
	for _, name := range []string{"a", "b", "d"} {
		f.topic(name, 1, nil)
	}
	f.secure(metadata.ACLOn)
	for _, name := range []string{"a", "d"} {
		read := right{acl.Read, acl.Topic}.acl()
		read.Name = name
		f.apply(&metadata.AlterACLs{Create: []acl.ACL{read}})
	}
	resp := as[*kmsg.DescribeTopicPartitionsResponse](t, h, userClient, pageOf(1, nil))
	if got := pageText(resp); got != "a:0 next=d-0" {
		t.Errorf("all topics: %q", got)
	}
	if got := resp.Topics[0].AuthorizedOperations; got != 1<<acl.Read|1<<acl.Describe {
		t.Errorf("operations %b", got)
	}
	resp = as[*kmsg.DescribeTopicPartitionsResponse](t, h, userClient, pageOf(1, nil, "a", "b", "c", "d"))
	want := "a:0 b:TOPIC_AUTHORIZATION_FAILED c:TOPIC_AUTHORIZATION_FAILED next=d-0"
	if got := pageText(resp); got != want || resp.Topics[1].TopicID != [16]byte{} {
		t.Errorf("got %q, want %q and no id: %+v", got, want, resp.Topics)
	}
}

func TestPageWithOfflineReplicas(t *testing.T) {
	h, f := newHandler(t)
	f.topic("a", 1, nil)
	f.moveLeader("a", 0, 2, 9)
	f.down[2] = true
	p := roundTrip[*kmsg.DescribeTopicPartitionsResponse](t, h, pageOf(1, nil)).Topics[0].Partitions[0]
	wantCode(t, "no leader", p.ErrorCode, nil)
	if p.LeaderID != -1 || len(p.Replicas) != 3 || len(p.ISR) != 2 || !slices.Equal(p.OfflineReplicas, []int32{2}) {
		t.Errorf("%+v", p)
	}
	if p.EligibleLeaderReplicas == nil || p.LastKnownELR == nil {
		t.Errorf("the lists of eligible leaders are null: %+v", p)
	}
}
