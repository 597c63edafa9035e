//go:build integration

package kafkamodel_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"go.uber.org/goleak"

	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// expect compares the printed forms of values.
func expect(r *inproc.Env, want string, got ...any) {
	r.T.Helper()
	if text := strings.TrimSpace(fmt.Sprintln(got...)); text != want {
		r.T.Fatalf("got %s, want %s", text, want)
	}
}

func inBothFlavours(t *testing.T, test func(*inproc.Env, kafkamodel.Flavour)) {
	for name, flavour := range map[string]kafkamodel.Flavour{"4.x": kafkamodel.Kafka4, "2.2": kafkamodel.Kafka22} {
		t.Run(name, func(t *testing.T) { inproc.Run(t, testnode.Start, func(r *inproc.Env) { test(r, flavour) }) })
	}
}

func TestClientProducesAndConsumes(t *testing.T) {
	inBothFlavours(t, func(r *inproc.Env, flavour kafkamodel.Flavour) {
		k := r.Kafka("old", kafkamodel.Options{
			Brokers: 3, Flavour: flavour, Users: map[string]string{"u": "p"}, SessionLifetime: time.Minute,
		})
		p := k.CreateTopic("t", 1).Partition(0)
		client := r.Client(k.Addrs(), kgo.SASL(plain.Auth{User: "u", Pass: "p"}.AsMechanism()),
			kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		roundTrip := func(offset int64) {
			r.T.Helper()
			value := strings.Repeat("x", 1000)
			expect(r, "<nil>", client.ProduceSync(r.T.Context(), kgo.StringRecord(value)).FirstErr())
			got := client.PollFetches(r.T.Context())
			expect(r, "<nil> 1", got.Err(), got.NumRecords())
			expect(r, fmt.Sprint(offset, " true"), got.Records()[0].Offset, string(got.Records()[0].Value) == value)
		}
		roundTrip(0)
		txn := kafkamodel.Producer{ID: 77, Transactional: true}
		p.AppendAs(txn, "lost")
		p.Abort(txn)
		p.MoveLeader(2)
		roundTrip(3)
		k.Down(2)
		k.ForgetSessions()
		time.Sleep(5 * time.Minute)
		k.Hook(func(c kafkamodel.Call) kafkamodel.Action { // the client repeats the batch, and it is stored once
			_, produce := c.Request.(*kmsg.ProduceRequest)
			return kafkamodel.Action{DropAnswer: produce && p.State().End == 4}
		})
		roundTrip(4)
		expect(r, "{1 2 0 5 5}", p.State())
	})
}

func TestGroupsAndSettings(t *testing.T) {
	inBothFlavours(t, func(r *inproc.Env, flavour kafkamodel.Flavour) {
		k := r.Kafka("old", kafkamodel.Options{Brokers: 3, Flavour: flavour})
		topic := k.CreateTopic("t", 1, "retention.ms=5")
		admin, ctx := kadm.NewClient(r.Client(k.Addrs())), r.T.Context()
		offsets := kadm.Offsets{"t": {0: {Topic: "t", At: 7, LeaderEpoch: 3}}}
		expect(r, "<nil> {7 3 }", admin.CommitAllOffsets(ctx, "g", offsets), k.Committed("g", "t", 0))
		k.SetMembers("g", kafkamodel.Classic, kafkamodel.Member{ID: "m", Topics: map[string][]int32{"t": {0}}})
		expect(r, kerr.UnknownMemberID.Error(), admin.CommitAllOffsets(ctx, "g", offsets))
		fetched, err := admin.FetchOffsets(ctx, "g")
		expect(r, "<nil> 7", err, fetched["t"][0].At)
		groups, err := admin.DescribeGroups(ctx)
		expect(r, "<nil> map[t:map[0:{}]]", err, groups.AssignedPartitions())
		if flavour == kafkamodel.Kafka4 {
			k.SetMembers("g", kafkamodel.Consumer, kafkamodel.Member{ID: "m"})
			groups, _ = admin.DescribeGroups(ctx, "g")
			described, err := admin.DescribeConsumerGroups(ctx, "g")
			expect(r, "<nil> 0 1", err, len(groups["g"].Members), len(described["g"].Members))
		}
		change := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("1")}}
		_, err = admin.AlterTopicConfigs(ctx, change, "t")
		expect(r, fmt.Sprint(flavour == kafkamodel.Kafka4), err == nil)
		_, err = admin.AlterTopicConfigsState(ctx, change, "t")
		expect(r, "<nil> map[max.message.bytes:1]", err, topic.Settings())
	})
}

func TestLogChanges(t *testing.T) {
	inBothFlavours(t, func(r *inproc.Env, flavour kafkamodel.Flavour) {
		k := r.Kafka("old", kafkamodel.Options{Flavour: flavour})
		p := k.CreateTopic("t", 1, "cleanup.policy=compact").Partition(0)
		offsets := func(want string) {
			r.T.Helper()
			log, err := r.Read(k.Addrs(), "t", 0)
			var got []int64
			for _, record := range log.Records {
				got = append(got, record.Offset)
			}
			expect(r, "<nil> <nil> "+want, err, inproc.Compare(inproc.LogOf(p), log), got, log.End)
		}
		txn := kafkamodel.Producer{ID: 5, Transactional: true}
		p.Append("a=1", "b=1", "c=1")
		p.AppendAs(txn, "b=2")
		p.Abort(txn)
		p.RaiseEpoch(2)
		p.Append("a=2", "c=")
		p.Append("d=1", "d=2")
		offsets("[0 1 2 3 4 5 6 7 8] 9")
		expect(r, "7", p.ElectUnclean(8))
		ends, err := kadm.NewClient(r.Client(k.Addrs())).OffsetForLeaderEpoch(r.T.Context(),
			kadm.OffsetForLeaderEpochRequest{"t": {0: 1}})
		expect(r, "<nil> 0 5", err, ends["t"][0].LeaderEpoch, ends["t"][0].EndOffset)
		p.Compact(kafkamodel.Cleaning{})
		offsets("[1 4 5 6] 7")
		p.Compact(kafkamodel.Cleaning{Tombstones: true, EndGap: true})
		offsets("[1 5] 7")
		p.MoveStart(2)
		offsets("[5] 7")
		p.Append("e=1")
		p.Append("f=1")
		p.Join(7, 9)
		offsets("[5 7 8] 9")
	})
}

func TestDescriptionsAndFaults(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		k := r.Kafka("old", kafkamodel.Options{Brokers: 2, Settings: map[string]string{"retention.ms": "9"}})
		p := k.CreateTopic("t", 1).Partition(0)
		p.Append("1")
		p.AppendAs(kafkamodel.Producer{ID: 5, Transactional: true}, "2", "3")
		admin, ctx := kadm.NewClient(r.Client(k.Addrs())), r.T.Context()
		producers, err := admin.DescribeProducers(ctx, kadm.TopicsSet{"t": {0: {}}})
		expect(r, "<nil> 1", err, producers["t"].Partitions[0].ActiveProducers[5].CurrentTxnStartOffset)
		_, err = admin.DeleteRecords(ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 1}}})
		expect(r, "<nil> {1 0 1 1 3}", err, p.State())
		dirs, err := admin.DescribeBrokerLogDirs(ctx, 1, nil)
		expect(r, "<nil> 77", err, dirs.Size())
		configs, err := admin.DescribeTopicConfigs(ctx, "t")
		i := slices.IndexFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == "retention.ms" })
		expect(r, "<nil> 9 STATIC_BROKER_CONFIG", err, *configs[0].Configs[i].Value, configs[0].Configs[i].Source)

		read := func(broker int32, want string) {
			r.T.Helper()
			if _, err := r.Read([]string{k.Addr(broker)}, "t", 0); !strings.Contains(fmt.Sprint(err), want) {
				r.T.Fatalf("got %v, want %s", err, want)
			}
		}
		k.StaleMetadata(1, true)
		p.MoveLeader(2)
		read(1, "NOT_LEADER")
		k.Hang(2, true)
		read(2, "timeout")
		k.Hang(2, false)
		read(2, "<nil>")
		p.AppendBatch(kafkamodel.Batch{Records: kafkamodel.Parse("4"), Corrupt: true})
		read(2, "corrupt")
		p.MoveStart(p.AppendRaw(kafkamodel.OldMessage(kafkamodel.Record{Value: []byte("5")}), 1))
		read(2, "fetch at offset 4")
		k.Deny("t", true)
		read(2, "TOPIC_AUTHORIZATION_FAILED")
	})
}

func TestFetchSession(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		k := r.Kafka("old", kafkamodel.Options{})
		p := k.CreateTopic("t", 1).Partition(0)
		p.Append("1", "2")
		p.Append("3")
		req := &kmsg.FetchRequest{Version: 12, MaxWaitMillis: 500, MinBytes: 1, MaxBytes: 1 << 20}
		fetch := func(offset int64, limit, epoch int32) string {
			asked := kmsg.NewFetchRequestTopicPartition()
			asked.FetchOffset, asked.PartitionMaxBytes, asked.CurrentLeaderEpoch = offset, limit, epoch
			req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
			began := time.Now()
			answer, err := r.Request(k.Addr(1), req)
			expect(r, "<nil>", err)
			resp := answer.(*kmsg.FetchResponse)
			req.SessionID, req.SessionEpoch = resp.SessionID, req.SessionEpoch+1
			if len(resp.Topics) == 0 {
				return fmt.Sprint("code ", resp.ErrorCode, ", throttle ", resp.ThrottleMillis, ", ", time.Since(began))
			}
			a := resp.Topics[0].Partitions[0]
			return fmt.Sprint("code ", a.ErrorCode, ", ", len(a.RecordBatches), " bytes")
		}
		expect(r, "code 0, 77 bytes", fetch(1, 10, 0))
		expect(r, "code 0, 100 bytes", fetch(1, 100, 0))
		expect(r, "code 0, throttle 0, 500ms", fetch(3, 100, 0))
		expect(r, "code 1, 0 bytes", fetch(4, 100, 0))
		expect(r, "code 75, 0 bytes", fetch(3, 100, 1))
		k.Throttle(time.Second)
		expect(r, "code 0, throttle 1000, 0s", fetch(0, 100, 0))
		k.ForgetSessions()
		expect(r, "code 70, throttle 0, 0s", fetch(0, 100, 0))
	})
}
