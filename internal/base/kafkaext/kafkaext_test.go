package kafkaext

import (
	"encoding/hex"
	"errors"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
)

// Other releases read these bytes, so they never change.
func TestVersion0(t *testing.T) {
	failure := Failure{3, "m", "h"}
	for _, c := range []struct {
		message structure
		want    string
	}{
		{&DescribeRedriveStateRequest{Group: "g", Topic: "t"}, "0267" + "0274" + "00"},
		{
			&DescribeRedriveStateResponse{State: RedriveState{
				Notes: []Note{{Partition: 1, Handled: OffsetSet{{2, 3}}, Since: 4}}, Unfinished: []TopicPartition{{"t", 5}},
			}},
			"0000" + "00010100" + "02" + "00000001" + "02" + "0000000000000002" + "0000000000000003" + "00" + "01" +
				"0000000000000004" + "00" + "02" + "0274" + "00000005" + "00" + "00",
		},
		{
			&RedriveRequest{Group: "g", RunID: 1, IDs: []string{"a"}, DryRun: true, Resumed: true, TimeLimitMillis: 2},
			"0267" + "0000000000000001" + "00" + "01" + "020261" + "000100000001" + "00000002" + "00",
		},
		{
			&RedriveResponse{RunID: 1, Selected: 2, Results: []RedriveResult{{Value: []byte{}, NewOffset: 3}}, Done: true},
			"0000" + "00010100" + "0000000000000001" + "00000002" + "02" + "01" + "0000000000000000" + "01" + "00000000" +
				"0000000000000000" + "0000000000000000" + "0000" + "0101" + "0001" + "0000000000000000" +
				"0000000000000000" + "0000000000000003" + "01" + "00" + "01" + "0100" + "00",
		},
		{
			&CopyRedriveStateRequest{Group: "g", Offsets: []StoredOffset{{"t", 1, 2, "m"}}},
			"0267" + "02" + "0274" + "00000001" + "0000000000000002" + "026d" + "00" + "00",
		},
		{&CopyRedriveStateResponse{ErrorCode: 1, Failure: failure}, "0001" + "03026d026800" + "00"},
		{
			&CheckDeletionRequest{Groups: []string{"g"}, Topics: []string{"t"}, Starts: []LogStart{{1, 2}}, TimeoutMillis: 3},
			"020267" + "020274" + "02" + "00000001" + "0000000000000002" + "00" + "00000003" + "00",
		},
		{
			&CheckDeletionResponse{Kept: []KeptGroup{{"g", 1, failure}}},
			"0000" + "00010100" + "02" + "0267" + "0001" + "03026d026800" + "00" + "00",
		},
	} {
		b := appendMessage(nil, c.message)
		if got := hex.EncodeToString(b); got != c.want {
			t.Errorf("%T is\n%s, want\n%s", c.message, got, c.want)
		}

		back := reflect.New(reflect.TypeOf(c.message).Elem()).Interface().(structure)
		if err := readMessage(b, back); err != nil || !reflect.DeepEqual(back, c.message) {
			t.Errorf("%T is read as %+v, %v", c.message, back, err)
		}
		for n := range b {
			if readMessage(b[:n], back) == nil {
				t.Errorf("%T is read from its first %d bytes", c.message, n)
			}
		}
	}
}

func TestFailureKeepsAnError(t *testing.T) {
	code, f := FailureOf(hint.With(api.Mark(api.Errorf(kerr.PolicyViolation, "no"), api.ErrConflict), "advice"))
	err := f.Err(code)
	if err.Error() != "no" || hint.Of(err) != "advice" || !errors.Is(err, kerr.PolicyViolation) ||
		!errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrInput) {
		t.Errorf("%d, %+v: %v", code, f, err)
	}
}
