//go:build long

package streams

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ask returns an instance's answer to a query.
func (s *scene) ask(in *instance, word string) (answer string) {
	s.t.Helper()
	in.process.do("query", in.name, word)
	s.awaitEvents(in.name+" answers", func() error {
		answer, in.answer = in.answer, ""
		if answer == "" {
			return fmt.Errorf("not for %q", word)
		}
		return nil
	})
	return answer
}

// queries returns nil if each instance names the same hosts for each word, and only the active one has its count.
func (s *scene) queries(all ...*instance) error {
	for _, word := range words {
		for _, asked := range all {
			got := s.ask(asked, word)
			partition, _, _ := strings.Cut(got, " ")
			var active, standby, count string
			s.look(func() {
				task := "1_" + partition // the second subtopology counts
				for _, in := range all {
					if slices.Contains(in.active, task) {
						active = in.name
					}
					if slices.Contains(in.standby, task) {
						standby += in.name
					}
				}
				count = strconv.Itoa(s.judge.sent)
			})
			if active != asked.name {
				count = "elsewhere"
			}
			if want := fmt.Sprintf("%s %s [%s] %s", partition, active, standby, count); got != want {
				return fmt.Errorf("%s answers %q for %q, want %q", asked.name, got, word, want)
			}
		}
	}
	return nil
}

func TestQueries(t *testing.T) {
	long(t)
	s, c := start(t)
	p := s.newProcess()
	a, b, third := p.start("a"), p.start("b"), p.start("c")
	s.settle(1, a, b, third)
	s.progress("with three instances")
	s.await("three instances know where the words are", func() error { return s.queries(a, b, third) })
	c.Kill(s.coordinator())
	s.stop(third)
	s.settle(1, a, b)
	s.progress("with two instances")
	s.await("two instances know where the words are", func() error { return s.queries(a, b) })
}

func (s *scene) describe() (g kmsg.StreamsGroupDescribeResponseGroup) {
	s.t.Helper()
	s.await("the coordinator describes the group", func() error {
		req := kmsg.StreamsGroupDescribeRequest{Groups: []string{s.id}}
		resp, err := req.RequestWith(s.t.Context(), s.client.Broker(s.coordinator()))
		if err != nil {
			return err
		}
		g = resp.Groups[0]
		return kerr.ErrorForCode(g.ErrorCode)
	})
	return g
}

// A static member returns with its directory, once after it was closed and once after it was killed.
func TestStaticMembers(t *testing.T) {
	long(t)
	s, _ := start(t)
	a := s.newProcess().start("a", "group.instance.id=a")
	b := s.newProcess().start("b", "group.instance.id=b")
	s.settle(1, a, b)
	s.progress("at the start")
	epoch := s.describe().Epoch
	for _, how := range []string{"closed", "killed"} {
		var had, has []string
		s.look(func() { had = b.active })
		if how == "closed" {
			s.stop(b)
		}
		b.process.kill()
		b = s.newProcess().start("b", "group.instance.id=b")
		s.settle(1, a, b)
		s.progress("after b was " + how)
		s.look(func() { has = b.active })
		if now := s.describe().Epoch; now != epoch || !slices.Equal(had, has) {
			t.Errorf("b was %s. It had %v in epoch %d, and has %v in epoch %d", how, had, epoch, has, now)
		}
	}
}

// Each instance begins with an empty directory. Without the offsets of the one before, it would count all lines again.
func TestChangeOfProtocol(t *testing.T) {
	long(t)
	s, _ := start(t)
	p := s.newProcess()
	for i, protocol := range []string{"classic", "streams", "classic"} {
		// A classic member stays in its group after it is closed, until its session ends.
		in := p.start(fmt.Sprint(protocol, i), "group.protocol="+protocol, "session.timeout.ms=6000")
		s.settle(0, in)
		s.progress("with the protocol " + protocol)
		s.stop(in)
		s.await("the group is empty and has the type "+protocol, func() error {
			listed, err := s.admin.ListGroupsByType(t.Context(), []string{protocol})
			if err == nil && listed[s.id].State != "Empty" {
				return fmt.Errorf("the groups of this type are %v", listed)
			}
			return err
		})
	}
}
