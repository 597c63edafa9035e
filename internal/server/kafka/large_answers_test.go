package kafka

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/server/wire"
)

// A request that names one thing many times gets answers up to the limit, and then an error for each further one.
func TestLargeAnswersEndWithAnError(t *testing.T) {
	const times, limit = 1000, 1 << 20
	h, c := newHandler(t)
	prepare(t, c)
	c.topic("wide", 50, nil)

	configs := &kmsg.DescribeConfigsRequest{Version: 4}
	configs.Resources = slices.Repeat([]kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders"},
	}, times)
	topics := &kmsg.MetadataRequest{Version: 12}
	topics.Topics = slices.Repeat([]kmsg.MetadataRequestTopic{{Topic: new("wide")}}, times)
	commit := commitOf(9, "sums")
	commit.Topics[0].Partitions[0].Metadata = new(strings.Repeat("x", 4000))
	roundTrip[*kmsg.OffsetCommitResponse](t, h, commit)
	offsets := &kmsg.OffsetFetchRequest{Version: 8}
	offsets.Groups = slices.Repeat([]kmsg.OffsetFetchRequestGroup{{Group: "sums"}}, times)

	for _, req := range []kmsg.Request{configs, topics, offsets} {
		client, server := net.Pipe()
		l := &oneConn{conns: make(chan net.Conn, 1), closed: make(chan struct{})}
		l.conns <- server
		s := wire.NewServer(wire.Options{Handler: h, Answers: wire.NewAnswerBudget(limit)})
		go func() { _ = s.Serve(l) }()
		go func() { _, _ = client.Write(frameOf(req, 1, req.AppendTo(nil))) }()
		_, body := readResponse(t, client)
		testkit.NoErr(t, s.Close(context.Background()))
		if len(body) == 0 || len(body) > limit {
			t.Fatalf("%T: %d bytes", req, len(body))
		}

		resp := req.ResponseKind()
		testkit.NoErr(t, resp.ReadFrom(body[1:])) // after the tags of the header
		var first, last int16
		switch r := resp.(type) {
		case *kmsg.DescribeConfigsResponse:
			first, last = r.Resources[0].ErrorCode, r.Resources[len(configs.Resources)-1].ErrorCode
		case *kmsg.MetadataResponse:
			first, last = r.Topics[0].ErrorCode, r.Topics[len(topics.Topics)-1].ErrorCode
		case *kmsg.OffsetFetchResponse:
			first, last = r.Groups[0].ErrorCode, r.Groups[len(offsets.Groups)-1].ErrorCode
		}
		wantCode(t, kmsg.NameForKey(req.Key()), first, nil)
		wantCode(t, kmsg.NameForKey(req.Key()), last, kerr.PolicyViolation)
	}
}
