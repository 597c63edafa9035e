package registry

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/partition"
)

const noop = `{"keytype":"NOOP","subject":null,"magic":0}`

func TestLockOutlivesItsRequest(t *testing.T) { // rule G1
	runScene(t, func(s *scene) {
		s.takeOver()
		s.hold()
		s.expect(post("a", `"int"`), "50002")
		second := s.begin(post("b", `"long"`))
		s.release()
		second(id(2))
		s.expect("GET /schemas/ids/1", text(`"int"`))
	})
}

func TestDecisionOfAnEarlierTermIsNotAppended(t *testing.T) { // rule G1
	runScene(t, func(s *scene) {
		s.takeOver()
		s.hold()
		late := s.begin(post("a", `"int"`))
		s.log.set(func() {
			s.log.add(batchOf(stored("b", 1, 1, `"long"`))) // of the leader in between
			s.log.epoch += 2
		})
		s.release()
		late("50004")
		s.expect(post("a", `"int"`), id(2))
	})
}

func TestRegistrationBeginsAgainAfterAChange(t *testing.T) { // rule G2
	for name, c := range map[string]struct{ change, registration, want string }{
		"level of the subject":  {`PUT /config/a {"compatibility":"FULL"}`, post("a", `"string"`), "409 <golden>"},
		"level of the registry": {"DELETE /config", post("a", `"string"`), "409 <golden>"},
		"mode":                  {`PUT /mode {"mode":"READONLY"}`, post("a", `"string"`), "42205 READONLY"},
		"reference":             {"DELETE /subjects/T", post("a", `["null","T"]`, refs("T")), "42201 <golden>"},
	} {
		t.Run(name, func(t *testing.T) {
			runScene(t, func(s *scene) {
				s.expect(post("a", `"int"`), id(1))
				s.expect(post("T", recordText("T")), id(2))
				s.expect(`PUT /config {"compatibility":"none"}`, `{"compatibility":"NONE"}`)
				s.hold()
				s.begin(c.change)
				registration := s.begin(c.registration)
				s.release()
				registration(c.want)
			})
		})
	}
}

func TestParsingHoldsNoLock(t *testing.T) { // rules G2 and G14
	runScene(t, func(s *scene) {
		s.expect(post("a", `"int"`), id(1))
		for range cap(s.r.working) {
			s.r.working <- struct{}{}
		}
		waiting := s.begin(post("b", `"long"`))
		s.expect("GET /subjects", `["a"]`)
		s.expect(post("a", `"int"`), id(1))
		s.expect("DELETE /subjects/a", "[1]")
		s.r.working.release()
		waiting(id(2))
	})
}

func TestRegistrationsOfOneSubjectGetOneVersionEach(t *testing.T) {
	runScene(t, func(s *scene) {
		s.takeOver()
		s.hold()
		first, same, next := s.begin(post("a", `"int"`)), s.begin(post("a", `"int"`)), s.begin(post("a", `"long"`))
		s.release()
		first(id(1))
		same(id(1))
		next(id(2))
		s.expect("GET /subjects/a/versions", "[1,2]")
		if n := len(s.r.turns.of); n != 0 {
			t.Errorf("%d subjects still have a turn", n)
		}
	})
}

func TestDeletionIsOneBatchAndKeepsTheHighestID(t *testing.T) { // rules G3 and G6
	runScene(t, func(s *scene) {
		s.expect(post("a", `"int"`), id(1))
		s.expect(post("a", `"long"`), id(2))
		s.expect(`PUT /config/a {"compatibility":"FULL"}`, `{"compatibility":"FULL"}`)
		s.expect("DELETE /subjects/a", "[1,2]")
		before := len(s.log.batches)
		s.expect("DELETE /subjects/a?permanent=true", "[1,2]")
		if n := len(s.log.batches) - before; n != 1 {
			t.Errorf("%d batches", n)
		}
		s.compactAndElect()
		s.expect("GET /config/a", "40408")
		s.expect("GET /schemas/ids/2", "40403")
		s.expect(post("a", `"string"`), id(3))
		s.expect("GET /subjects/a/versions", "[1]")
	})
}

func TestDeletionRemovesEachSpelling(t *testing.T) { // rule G7
	runScene(t, func(s *scene) {
		s.copied(
			strings.Replace(stored("a", 1, 1, `"int"`), `"magic":1`, `"magic":0`, 1),
			`{"subject":"a","version":1,"magic":1,"keytype":"SCHEMA"} = {"id":1,"schema":"\"int\"","deleted":true}`,
			`{"keytype":"CONFIG","magic":0} = {"compatibilityLevel":"NONE"}`,
		)
		s.takeOver()
		s.expect("DELETE /subjects/a/versions/1?permanent=true", "1")
		s.expect("DELETE /config", `{"compatibilityLevel":"NONE"}`)
		s.compactAndElect()
		s.expect("GET /subjects?deleted=true", "[]")
		s.expect("GET /config", `{"compatibilityLevel":"BACKWARD"}`)
	})
}

func TestTopicHasOneWriter(t *testing.T) { // rule G8
	runScene(t, func(s *scene) {
		s.copied(noop, stored("a", 1, 7, `"int"`))
		s.expect(post("a", `"int"`), id(7))
		s.expect(post("b", `"long"`), "42205 chronik schema takeover")
		s.expect("DELETE /subjects/a", "42205 chronik schema takeover")
		s.takeOver()
		for range 2 {
			testkit.NoErr(t, s.produce(batchOf(noop)))
			for _, refused := range [][]byte{
				batchOf(noop, stored("b", 1, 8, `"long"`)), batchOf(string(ownKey.spelling())), txnBatchOf(noop),
				batchOf(`{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`), batchOf("no JSON"),
			} {
				testkit.WantErr(t, s.produce(refused), kerr.PolicyViolation)
			}
			s.compactAndElect()
		}
		s.expect(post("b", `"long"`), id(8))
		s.expect(undoRequest, `{"writer":"producers","subjects":2,"versions":2,"findings":[],"max_id":8}`)
		s.copied(stored("c", 1, 9, `"string"`))
		s.expect(post("d", `"bytes"`), "42205 chronik schema takeover")
	})
}

func TestCopyOfATopicBelongsToItsProducers(t *testing.T) {
	runScene(t, func(s *scene) {
		s.copied(string(ownKey.spelling())+` = {"topic":"theirs","ids":{".":40}}`, stored("a", 1, 7, `"int"`))
		s.expect(post("b", `"long"`), "42205 chronik schema takeover")
		s.takeOver()
		s.expect(post("b", `"long"`), id(41))
	})
}

func TestTakeoverWaitsForBatchesOnTheirWay(t *testing.T) { // rule G8
	runScene(t, func(s *scene) {
		s.hold()
		s.copied(stored("a", 1, 1, `"int"`))
		first := s.begin(post("b", `"long"`)) // the topic looks unused
		testkit.WantErr(t, s.produce(batchOf(stored("c", 1, 2, `"string"`))), partition.ErrBusy)
		s.release()
		first("42205 chronik schema takeover")
		s.copied(stored("c", 1, 2, `"string"`))
	})
}

func TestTakeoverIsRefused(t *testing.T) {
	runScene(t, func(s *scene) {
		s.cluster.unfit = NotPermitted.Errorf("two partitions")
		s.expect(takeOverRequest, "42205 two partitions")
		s.cluster.unfit = nil
		s.log.set(func() {
			s.log.open = 0
			s.log.add(txnBatchOf(stored("a", 1, 1, `"int"`)))
		})
		s.expect(takeOverRequest, "42205 <golden>")
		s.expect("GET /subjects", "[]")
		testkit.NoErr(t, s.produce(txnBatchOf(stored("a", 2, 2, `"long"`))))
		s.log.set(func() { s.log.open = -1 })
		s.takeOver()
		s.expect("GET /subjects/a/versions", "[1,2]")
	})
}

func TestGateOfAFollowerAndOfANewLeader(t *testing.T) {
	runScene(t, func(s *scene) {
		s.takeOver()
		s.log.set(func() { s.log.epoch = 0 })
		testkit.WantErr(t, s.produce(batchOf(noop)), partition.ErrNotLeader)
		s.expect("GET /schemas/ids/1", "50004")
		synctest.Wait()
		s.log.Lock()
		s.log.epoch = 3 // without a notice, so the view is not read yet
		s.log.Unlock()
		testkit.WantErr(t, s.produce(batchOf(stored("a", 1, 1, `"int"`))), partition.ErrBusy)
		synctest.Wait()
		testkit.WantErr(t, s.produce(batchOf(stored("a", 1, 1, `"int"`))), kerr.PolicyViolation)
	})
}

func TestRecordsAreThoseOfOldRegistries(t *testing.T) { // rule G10
	runScene(t, func(s *scene) {
		s.expect(post("a%3Cb", `{"type":"int"}`, `"schemaType":"AVRO","references":[],"metadata":{"tags":null}`), id(1))
		s.ask(`PUT /config {"compatibility":"FULL"}`)
		s.ask("DELETE /subjects/a%3Cb")
		s.ask(`PUT /mode/c {"mode":"READONLY"}`)
		s.ask(post(":.test:c", `syntax = "proto3";`, `"schemaType":"PROTOBUF"`))
		want := []string{
			`{"keytype":"NOOP","magic":0} = `,
			`{"keytype":"NOOP","magic":0,"chronik":1} = {"topic":"ours","ids":{}}`,
			stored("a<b", 1, 1, `"int"`),
			`{"keytype":"CONFIG","subject":null,"magic":0} = {"compatibilityLevel":"FULL"}`,
			`{"keytype":"DELETE_SUBJECT","subject":"a<b","magic":0} = {"subject":"a<b","version":1}`,
			`{"keytype":"MODE","subject":"c","magic":0} = {"mode":"READONLY"}`,
			`{"keytype":"CONTEXT","tenant":"default","context":".test","magic":0} = ` +
				`{"context":".test","tenant":"default"}`,
			stored(":.test:c", 1, 1, "syntax = \"proto3\";\n", `"schemaType":"PROTOBUF"`),
		}
		if got := s.log.records(); !slices.Equal(got, want) {
			t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

func TestWhichFailuresAreRepeated(t *testing.T) { // rule G12
	for err, want := range map[error]Repeat{
		partition.ErrLeadershipLost: IfHarmless, partition.ErrNotLeader: Always, partition.ErrBusy: Always,
		ErrAgain: Always, partition.ErrTimeout: Never, errors.New("disk"): Never,
	} {
		if a := Failure(err); a.Repeat != want || a.Status != 500 {
			t.Errorf("%v: %+v", err, a)
		}
	}
}
