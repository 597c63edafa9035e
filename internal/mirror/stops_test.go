package mirror_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/harness/inproc"
	"chronik/test/harness/kafkamodel"
)

// replaceEnd lets the source lose the offsets from 1 on, and gives it more records than before.
func (x *pair) replaceEnd() {
	x.p.ElectUnclean(1)
	x.p.Append("x=1", "y=1")
	x.p.Append("z=1")
}

// Rules M4 and M5.
func TestUncleanElectionStopsTheMirror(t *testing.T) {
	eachFlavour(t, func(x *pair) {
		before := x.log()
		x.paused(x.replaceEnd)
		x.stops("diverged", 3)
		x.do("resume", "topic=orders")
		x.stops("diverged", 3)
		must(x.t, inproc.Compare(before, x.log()))
		x.do("recopy", "topic=orders")
		x.equal()
		x.p.ElectUnclean(3)
		x.stops("diverged", 4)
		x.do("failover", "topic=orders")
		x.await("orders", api.MirrorStateFailedOver)
		x.endsAt(4)
	})
}

// Rule M4: the next fetch is valid for the new log, too, except for its epoch.
func TestUncleanElectionBetweenTwoFetches(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.old.Hang(1, true)
		time.Sleep(time.Second)
		x.replaceEnd()
		x.old.Hang(1, false)
		x.stops("diverged", 3)
	})
}

func TestNewLeaderComparesTheLogs(t *testing.T) {
	pairOptions{nodes: 3}.run(t, func(x *pair) {
		x.Crash(x.leaderNode())
		x.replaceEnd()
		x.stops("diverged", 3)
	})
}

func TestHarmlessElectionsDoNotStopTheMirror(t *testing.T) {
	eachFlavour(t, func(x *pair) {
		x.p.MoveLeader(2)
		x.p.Append("d=1")
		x.equal()
		x.old.Down(2)
		x.p.Append("e=1")
		x.equal()
		x.paused(func() {
			x.p.RaiseEpoch(3)
			x.p.ElectUnclean(x.p.Append("lost=1"))
			x.p.Append("f=1")
		})
		x.equal()
		x.neverStopped()
	})
}

// Rule M5.
func TestDeletedTopicStopsTheMirror(t *testing.T) {
	eachFlavour(t, func(x *pair) {
		before := x.log()
		x.old.DeleteTopic("orders")
		x.stops("deleted", 3)
		must(x.t, inproc.Compare(before, x.log()))
	})
}

func TestReplacedTopicStopsTheMirror(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.old.CreateTopic("orders", 1).Partition(0).Append("w=1", "x=1", "y=1", "z=1")
		x.stops("replaced", 3)
		x.do("recopy", "topic=orders")
		x.equal()
	})
}

func TestReplacedTopicWithoutAnIDStopsTheMirror(t *testing.T) {
	pairOptions{source: kafkamodel.Options{Flavour: kafkamodel.Kafka22}}.run(t, func(x *pair) {
		p := x.old.CreateTopic("orders", 1).Partition(0)
		time.Sleep(5 * time.Second)
		p.Append("w=1", "x=1", "y=1", "z=1")
		x.stops("diverged", 3)
		x.do("recopy", "topic=orders")
		x.equal()
		p.RaiseEpoch(2)
		p.Append("v=1")
		x.equal()
		x.paused(func() { x.old.CreateTopic("orders", 1).Partition(0).Append("1", "2", "3", "4", "5", "6") })
		x.stops("replaced", 5)
	})
}

func TestOldMetadataOfOneBrokerDoesNotStopTheMirror(t *testing.T) {
	pairOptions{source: kafkamodel.Options{Brokers: 3}, before: func(x *pair) {
		x.old.DeleteTopic("orders")
		x.old.StaleMetadata(3, true)
		x.p = x.old.CreateTopic("orders", 1).Partition(0)
	}}.start(t, func(x *pair) {
		x.r.Eventually(30*time.Minute, "the topic", func() error { return x.Compare(x.old, "orders", 0) })
		x.old.Throttle(time.Second) // no fetch shows that the topic exists
		time.Sleep(4 * time.Minute)
		x.old.Throttle(0)
		x.p.Append("a=1")
		x.equal()
		x.neverStopped()
	})
}

// deleteKey deletes the key a, and removes its tombstone, too.
func (x *pair) deleteKey() {
	x.p.Append("a=")
	x.p.Append("d=1")
	x.p.Compact(kafkamodel.Cleaning{Tombstones: true})
}

// Rule M6.
func TestCompactedTopicStopsAtAGapAfterALongPause(t *testing.T) {
	compactedPair.run(t, func(x *pair) {
		x.paused(func() { time.Sleep(2 * time.Minute) })
		x.equal()
		x.neverStopped()
		x.paused(func() {
			x.deleteKey()
			time.Sleep(2 * time.Minute)
		})
		x.stops("too old", 3)
		x.do("resume", "topic=orders")
		x.await("orders", api.MirrorStateMirroring)
		x.endsAt(5)
	})
}

func TestNewLeaderKnowsTheAgeOfACompactedMirror(t *testing.T) {
	compactedPair.run(t, func(x *pair) {
		restartAfter := func(d time.Duration) {
			x.Crash(1)
			x.p.Append("e=1")
			x.p.Append("e=2")
			x.p.Compact(kafkamodel.Cleaning{})
			time.Sleep(d)
			x.Start(1)
			x.AwaitReady()
		}
		time.Sleep(2 * time.Minute)
		restartAfter(time.Second)
		x.equal(inproc.Compacted)
		restartAfter(2 * time.Minute)
		x.stops("too old", 5)
	})
}

func TestOldMirrorThatLosesAllRecordsCrossesGaps(t *testing.T) {
	compactedPair.run(t, func(x *pair) {
		x.paused(func() {
			x.deleteKey()
			x.p.MoveStart(3)
			time.Sleep(2 * time.Minute)
		})
		x.equal()
		x.neverStopped()
	})
}

// Rule M7.
func TestEmptyAnswersMakeNoGap(t *testing.T) {
	pairOptions{settings: []string{"cleanup.policy=compact"}}.run(t, func(x *pair) {
		x.p.Withhold(true)
		x.p.Append("d=1")
		time.Sleep(50 * time.Second)
		x.old.Throttle(time.Second)
		time.Sleep(2 * time.Minute)
		x.old.Throttle(0)
		time.Sleep(50 * time.Second)
		x.endsAt(3)
		x.p.Withhold(false)
		x.equal()
	})
}

func TestTopicWithoutCompactionHasNoGapAtItsEnd(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.p.Withhold(true)
		x.p.Append("d=1")
		time.Sleep(2 * time.Minute)
		x.p.Withhold(false)
		x.equal()
	})
}

// trailingGap lets the source end with a gap from offset 3 to 6, within which an epoch begins.
func (x *pair) trailingGap() {
	x.paused(func() {
		x.p.Append("k=1")
		x.p.RaiseEpoch(1)
		x.p.Append("k=2")
		x.p.Append("k=")
		x.p.Compact(kafkamodel.Cleaning{Tombstones: true, EndGap: true})
	})
	time.Sleep(55 * time.Second)
	x.endsAt(3)
	x.equal()
}

func TestGapAtTheEndIsCrossedAfterAMinute(t *testing.T) {
	compactedPair.run(t, func(x *pair) {
		x.trailingGap()
		x.p.RaiseEpoch(1)
		x.p.Append("d=1")
		x.equal()
		x.neverStopped()
	})
}

func TestNewRecordsWithinACopiedGapStopTheMirror(t *testing.T) {
	pairOptions{settings: []string{"cleanup.policy=compact"}}.run(t, func(x *pair) {
		x.trailingGap()
		x.paused(func() {
			x.p.ElectUnclean(4)
			x.p.Append("x=1", "y=1")
			x.p.Append("z=1")
		})
		x.stops("diverged", 6)
	})
}

func TestUnreadableBatchStopsTheMirror(t *testing.T) {
	for name, add := range map[string]func(*kafkamodel.Partition){
		"checksum": func(p *kafkamodel.Partition) {
			p.AppendBatch(kafkamodel.Batch{
				Records: kafkamodel.Parse("x"),
				Damaged: true,
			})
		},
		"magic 1": func(p *kafkamodel.Partition) { p.AppendRaw(kafkamodel.OldMessage(kafkamodel.Parse("x")[0]), 1) },
	} {
		t.Run(name, func(t *testing.T) {
			pairOptions{}.run(t, func(x *pair) {
				x.paused(func() {
					x.p.Append("d=1")
					add(x.p)
					x.p.Append("e=1")
				})
				x.stops("damaged", 4)
			})
		})
	}
}

func TestDeniedTopicStopsUntilItIsResumed(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.old.Deny("orders", true)
		x.p.Append("d=1")
		x.stops("refused", 3)
		x.old.Deny("orders", false)
		x.do("resume", "topic=orders")
		x.equal()
	})
}

// Rule M6: the compaction of Chronik removes markers at once.
func TestGapOfChronikStopsAnOpenTransaction(t *testing.T) {
	pairOptions{settings: []string{"cleanup.policy=compact"}, before: func(x *pair) {
		x.old.Hook(func(kafkamodel.Call) kafkamodel.Action { return kafkamodel.Action{Edit: poseAsChronik} })
		x.p.AppendAs(openWriter, "a=1")
	}}.run(t, func(x *pair) {
		x.paused(func() {
			x.p.Abort(openWriter)
			x.p.Append("b=1")
			x.p.Compact(kafkamodel.Cleaning{Tombstones: true, EndGap: true})
		})
		x.stops("too old", 1)
	})
}

var openWriter = kafkamodel.Producer{ID: 7, Transactional: true}

func poseAsChronik(resp kmsg.Response) {
	if versions, ok := resp.(*kmsg.ApiVersionsResponse); ok {
		for i := range versions.ApiKeys {
			if k := &versions.ApiKeys[i]; k.ApiKey == kmsg.Fetch.Int16() {
				k.MinVersion, k.MaxVersion = 0, 18
			}
		}
	}
}
