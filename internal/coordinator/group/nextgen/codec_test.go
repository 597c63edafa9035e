package nextgen

import (
	"bytes"
	"encoding/hex"
	"errors"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
)

var errCorrupt = errors.New("corrupt")

func decode(b []byte) (*Change, error) {
	r := codec.NewReader(b, errCorrupt)
	c := DecodeChange(&r)
	return c, r.End()
}

func exampleChange() *Change {
	t := TopicID{15: 7}
	return &Change{
		Head: Head{ID: "g", Kind: Consumer, Version: 9, Epoch: 4, AssignmentEpoch: 3, Assignor: Range, Matches: 5},
		Base: 8, HasTopics: true, Topics: []Topic{{t, "t", 3}}, Removed: []string{"c"},
		Put: []*Member{{
			ID: "a", Instance: "i", Rack: "r", Client: Client{"c", "/h", "User:u"},
			Subscription: Subscription{[]string{"t"}, "x.*", Range}, RebalanceMs: 60, Epoch: 2, Previous: 1, Away: true,
			Assigned: []Owned{{Partition{t, 0}, 1}, {Partition{t, 1}, 2}}, Revoking: []Owned{{Partition{t, 2}, 1}},
			TargetAssignment: []Partition{{t, 0}, {t, 1}},
		}, {
			ID: "b", Epoch: 3, Classic: &Classic{SessionMs: 10, Protocols: []Protocol{{"p", []byte{1}}}},
		}},
	}
}

// The bytes are those of the first release with this format. They must never change.
func TestEncodingOfAChange(t *testing.T) {
	const want = "016701080908060572616e67650000000500010101740000000000000000000000000000000706010163020161016901" +
		"720163022f6806557365723a7503782e2a0572616e676501017478040201000201000000000000000000000000000000" +
		"070002000204010100000000000000000000000000000007040202010000000000000000000000000000000700000201" +
		"6200000000000000000006000001140101700101000000"
	b := exampleChange().Append(nil)
	if got := hex.EncodeToString(b); got != want {
		t.Fatalf("the encoding is %s", got)
	}
	c, err := decode(b)
	if err != nil || !bytes.Equal(c.Append(nil), b) || !c.Put[0].equal(exampleChange().Put[0]) {
		t.Fatalf("%+v, %v", c, err)
	}
	for n := range b {
		if _, err := decode(b[:n]); !errors.Is(err, errCorrupt) {
			t.Errorf("the first %d bytes: %v", n, err)
		}
	}
}

func exampleStreamsChange() *Change {
	first, second := Task("0", 0, false), Task("0", 1, true)
	return &Change{
		Head: Head{
			ID: "g", Kind: Streams, Version: 9, Epoch: 4, AssignmentEpoch: 3, Assignor: Sticky, Unready: true,
			Shutdown: "a", EndpointEpoch: 5,
		},
		Topology: counting,
		Put: []*Member{{
			ID: "a", Epoch: 3, Assigned: []Owned{{first, 2}, {second, 3}}, TargetAssignment: []Partition{first},
			Streams: &StreamsMember{"p", 1, &Endpoint{"h", 80}, []Tag{{"zone", "z"}}, []Partition{first}},
		}},
	}
}

// The bytes have the ids of tasks, too. They must never change.
func TestEncodingOfAStreamsChange(t *testing.T) {
	const want = "0167030009080606737469636b790000000000000101610a0100010130010174000001036c6f67000000000001016100" +
		"00000000000000000600000002015feceb66ffc86f38d952786c6d696c000004015feceb66ffc86f38d952786c6d696c" +
		"0102060001015feceb66ffc86f38d952786c6d696c0000017002010168005001047a6f6e65017a01015feceb66ffc86f" +
		"38d952786c6d696c0000"
	b := exampleStreamsChange().Append(nil)
	if got := hex.EncodeToString(b); got != want {
		t.Fatalf("the encoding is %s", got)
	}
	if c, err := decode(b); err != nil || !bytes.Equal(c.Append(nil), b) {
		t.Fatalf("%+v, %v", c, err)
	}
	for n := range b {
		if _, err := decode(b[:n]); !errors.Is(err, errCorrupt) {
			t.Errorf("the first %d bytes: %v", n, err)
		}
	}
	c := exampleStreamsChange()
	c.Topology = nil
	if _, err := decode(c.Append(nil)); !errors.Is(err, errCorrupt) {
		t.Errorf("without a topology: %v", err)
	}
}

func TestListsOutOfOrderAreRefused(t *testing.T) {
	for name, spoil := range map[string]func(*Change){
		"members":    func(c *Change) { c.Put[1].ID = "a" },
		"topics":     func(c *Change) { c.Put[0].Topics = []string{"b", "a"} },
		"partitions": func(c *Change) { c.Put[0].TargetAssignment[1].Number = 0 },
		"protocols":  func(c *Change) { c.Put[1].Classic.Protocols = nil },
		"epochs":     func(c *Change) { c.AssignmentEpoch = 5 },
	} {
		c := exampleChange()
		spoil(c)
		if _, err := decode(c.Append(nil)); !errors.Is(err, errCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzDecodeChange(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(exampleChange().Append(nil))
	f.Add(exampleStreamsChange().Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := decode(b)
		if err != nil {
			return
		}
		again, err := decode(c.Append(nil))
		if err != nil || !bytes.Equal(again.Append(nil), c.Append(nil)) {
			t.Fatalf("%+v became %+v: %v", c, again, err)
		}
		for _, m := range c.Put { // no stored group makes a decision fail
			Next(c.Group(), []*Request{{Member: m.ID, Epoch: m.Epoch, Owned: []Partition{}}}, 1)
		}
		if c.Topology != nil {
			NewPlan(c.Group(), topics{"t": 2, "log": 2, "#standbys": 1})
		}
	})
}
