package source

import (
	"context"
	"errors"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// fixedAnswer is a broker with one response.
type fixedAnswer struct{ resp kmsg.Response }

func (a fixedAnswer) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	return a.resp, nil
}

// Callers look only at the error of each partition. Without one, a missing answer would be the offset 0.
func TestOffsetsWithoutAnAnswerHaveAnError(t *testing.T) {
	var asks []Ask
	for i := range int32(4) {
		asks = append(asks, Ask{Key: Key{"orders", i}})
	}
	broker := fixedAnswer{&kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{
		Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{
			{Partition: 2, Offset: -1},
			{Partition: 1, Offset: -1, ErrorCode: kerr.NotLeaderForPartition.Code},
			{Partition: 0, Offset: 42, LeaderEpoch: 3},
			{Partition: 9, Offset: 7},
		},
	}}}}

	got := testkit.Must(Offsets(t.Context(), broker, asks, Latest))
	if got[0] != (Offset{Offset: 42, Epoch: 3}) {
		t.Errorf("partition 0 has %+v", got[0])
	}
	testkit.WantErr(t, got[1].Err, kerr.NotLeaderForPartition)
	testkit.WantErr(t, got[2].Err, errNoAnswer)
	testkit.WantErr(t, got[3].Err, errNoAnswer)
}

func TestUsableVersions(t *testing.T) {
	for _, c := range []struct {
		name                                 string
		fetch, listOffsets, metadata, epochs int16
		usable                               bool
	}{
		{"Kafka 2.1", 10, 4, 7, 2, false},
		{"Kafka 2.2", 10, 5, 7, 2, true},
		{"newer Fetch with older ListOffsets", 11, 4, 7, 2, true},
		{"Metadata without leader epochs", 11, 5, 6, 2, false},
		{"no OffsetForLeaderEpoch", 11, 5, 7, -1, false},
	} {
		err := serving(map[kmsg.Key]int16{
			kmsg.Fetch: c.fetch, kmsg.ListOffsets: c.listOffsets, kmsg.Metadata: c.metadata,
			kmsg.OffsetForLeaderEpoch: c.epochs,
		}).Usable()
		if errors.Is(err, ErrUnusable) == c.usable {
			t.Errorf("%s: got %v, want usable: %v", c.name, err, c.usable)
		}
	}
}

// serving returns a Conn without a socket, whose broker has these newest versions. A negative one leaves the API out.
func serving(newest map[kmsg.Key]int16) *Conn {
	versions := &kmsg.ApiVersionsResponse{}
	for key, v := range newest {
		if v >= 0 {
			served := kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: v}
			versions.ApiKeys = append(versions.ApiKeys, served)
		}
	}
	return &Conn{versions: versions, format: kmsg.NewRequestFormatter()}
}

func TestWithoutClosingKeepsTheSettingsOfUsers(t *testing.T) {
	type settings = map[string]Setting
	gzip, zstd := Setting{"gzip", true}, Setting{"zstd", true}
	for _, c := range []struct {
		name        string
		size, codec Setting
		want        settings
	}{
		{"closed", Setting{"78", true}, gzip, settings{}},
		{"closed by its size alone", Setting{"78", true}, zstd, settings{CodecSetting: zstd}},
		{"closed by release 0.6.0", Setting{"1", true}, gzip, settings{CodecSetting: gzip}},
		{"another limit", Setting{"79", true}, gzip, settings{SizeSetting: {"79", true}, CodecSetting: gzip}},
		{"limit of the brokers", Setting{"78", false}, gzip, settings{SizeSetting: {"78", false}, CodecSetting: gzip}},
	} {
		given := settings{SizeSetting: c.size, CodecSetting: c.codec}
		if got := WithoutClosing(given); !maps.Equal(got, c.want) || len(given) != 2 {
			t.Errorf("%s: got %v, want %v; the argument is now %v", c.name, got, c.want, given)
		}
	}
}
