package kafka

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// outcomesOf lists the partitions of a response with their errors.
func outcomesOf(resp *kmsg.ElectLeadersResponse) []string {
	var out []string
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code, usual, text := "ok", "", ""
			if k := kerr.TypedErrorForCode(p.ErrorCode); k != nil {
				code, usual = k.Message, k.Description
			}
			if p.ErrorMessage != nil && *p.ErrorMessage != usual {
				text = ": " + *p.ErrorMessage
			}
			out = append(out, fmt.Sprintf("%s-%d %s%s", t.Topic, p.Partition, code, text))
		}
	}
	return out
}

// TestElectLeaders: the answer for all partitions leaves out those that need no election, as in Kafka.
func TestElectLeaders(t *testing.T) {
	h, f := newHandler(t)
	f.topic("a", 3, nil)
	f.topic("b", 1, nil)
	group := func(topic string, n int32) ident.RaftGroupID { return f.Image().TopicPartition(topic, n).RaftGroup }
	f.notElected = map[ident.RaftGroupID]*metadata.Error{
		group("a", 1): {Name: "x", Code: kerr.ElectionNotNeeded.Code},
		group("a", 2): {Name: "y", Code: kerr.PreferredLeaderNotAvailable.Code, Message: "node 3 is not connected"},
	}
	req := kmsg.NewPtrElectLeadersRequest()
	req.Version = 2
	ask := func() []string { return outcomesOf(roundTrip[*kmsg.ElectLeadersResponse](t, h, req)) }
	late := "a-2 PREFERRED_LEADER_NOT_AVAILABLE: node 3 is not connected"
	if got := ask(); !slices.Equal(got, []string{"a-0 ok", late, "b-0 ok"}) {
		t.Errorf("all: %q", got)
	}
	rt := kmsg.NewElectLeadersRequestTopic()
	rt.Topic, rt.Partitions = "a", []int32{2, 1, 2}
	req.Topics = []kmsg.ElectLeadersRequestTopic{rt}
	if got := ask(); !slices.Equal(got, []string{late, "a-1 ELECTION_NOT_NEEDED", late}) {
		t.Errorf("named: %q", got)
	}
	if want := []ident.RaftGroupID{group("a", 2), group("a", 1)}; !slices.Equal(f.elected, want) {
		t.Errorf("elections of %v, want %v", f.elected, want)
	}
	req.Topics = []kmsg.ElectLeadersRequestTopic{}
	if got := ask(); len(got) != 0 {
		t.Errorf("none: %q", got)
	}
	req.ElectionType = 7
	req.Topics = []kmsg.ElectLeadersRequestTopic{rt}
	unknown := roundTrip[*kmsg.ElectLeadersResponse](t, h, req)
	wantCode(t, "type 7", unknown.ErrorCode, kerr.InvalidRequest)
	if got := outcomesOf(unknown); !slices.Equal(got,
		[]string{"a-2 INVALID_REQUEST", "a-1 INVALID_REQUEST", "a-2 INVALID_REQUEST"}) {
		t.Errorf("type 7: %q", got)
	}
}

// TestUncleanElection: it never makes a leader by force, and the error has the reason.
func TestUncleanElection(t *testing.T) {
	h, f := newHandler(t)
	f.topic("led", 1, nil)
	f.leaderless = true
	f.topic("short", 1, nil)
	req := kmsg.NewPtrElectLeadersRequest()
	req.Version, req.ElectionType = 2, electUnclean
	want := []string{
		"short-0 ELIGIBLE_LEADERS_NOT_AVAILABLE: short-0 gets a leader when a majority of its replicas is there; " +
			"unclean elections, which lose records, do not exist",
	}
	if got := outcomesOf(roundTrip[*kmsg.ElectLeadersResponse](t, h, req)); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
	if f.elected != nil {
		t.Errorf("elections of %v", f.elected)
	}
}
