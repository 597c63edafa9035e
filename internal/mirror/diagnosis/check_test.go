package diagnosis

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/mirrortest"
	"chronik/internal/mirror/source"
	"chronik/internal/security/acl"
)

func TestCheckHasTheWorstResultOfItsNeededSteps(t *testing.T) {
	const no, open, ready = api.CheckNotReady, api.CheckUnknown, api.CheckReady
	img := mirrortest.NewCache(map[string]metadata.Mirroring{
		"a": {State: metadata.Following}, "b": {State: metadata.Following}, "promoted": {State: metadata.Promoted},
	}).Image()
	names := []string{"a", "b", "promoted"}
	refusal, question := notReady("refusal", ""), unknown("question", "")

	for _, c := range []struct {
		name string
		find func(*checker)
		want [4]string // of the mirror, and of each topic
	}{
		{"note", func(c *checker) { c.add(api.StepCopy, fact("note")) }, [...]string{ready, ready, ready, ready}},
		{"one topic", func(c *checker) { c.add(api.StepCopy, question, "b") }, [...]string{open, ready, open, ready}},
		{"all topics", func(c *checker) { c.add(api.StepPromote, question) }, [...]string{open, open, open, ready}},
		{"optional step", func(c *checker) { c.add(api.StepForward, refusal) }, [...]string{ready, ready, ready, ready}},
		{"two steps", func(c *checker) {
			c.add(api.StepCopy, refusal, "a")
			c.add(api.StepPromote, question)
		}, [...]string{no, no, open, ready}},
		{"step after the cutover", func(c *checker) {
			c.req.Steps = []string{api.StepCloseSource}
			c.add(api.StepCloseSource, refusal)
		}, [...]string{no, no, no, no}},
	} {
		check := &checker{
			Link: &link.Link{Name: "old"}, img: img,
			rows: map[string]*api.CheckedTopic{}, findings: map[findingKey]*api.Finding{},
		}
		for _, name := range names {
			check.rows[name] = &api.CheckedTopic{Topic: name, Steps: map[string]string{}}
		}
		c.find(check)

		r := check.result(names)
		if got := [...]string{r.Result, r.Topics[0].Result, r.Topics[1].Result, r.Topics[2].Result}; got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestJudgeDisk(t *testing.T) {
	disk := api.Disk{SizeBytes: 100e9, FreeBytes: 30e9, State: api.DiskOK}
	full := api.Disk{SizeBytes: 100e9, FreeBytes: 30e9, State: api.DiskFull, Problem: "the problem"}
	for _, c := range []struct {
		name    string
		disk    *api.Disk
		missing int64
		want    string
	}{
		{"a twentieth stays free", &disk, 25e9, api.CheckReady},
		{"one byte more", &disk, 25e9 + 1, api.CheckNotReady},
		{"disk with a problem", &full, 0, api.CheckNotReady},
		{"no report", nil, 0, api.CheckUnknown},
		{"no size", &api.Disk{State: api.DiskOK}, 0, api.CheckUnknown},
	} {
		f := judgeDisk(2, c.disk, c.missing)
		if f.Result != c.want {
			t.Errorf("%s: got %+v, want %s", c.name, f, c.want)
		}
		testkit.Golden(t, c.name, f.Text)
	}
}

func TestJudgePermissionToWrite(t *testing.T) {
	layout := source.Layout{Topics: map[string]*source.Topic{
		"writable": {Permissions: 1<<acl.Read | 1<<acl.Write},
		"readable": {Permissions: 1 << acl.Read},
		"hidden":   {Err: kerr.TopicAuthorizationFailed},
		"silent":   {},
	}}
	user := account{"127.0.0.1:1", "User:mirror"}

	if got := user.judgeTopics(layout, acl.Write, []string{"writable"}); len(got) > 0 {
		t.Errorf("a granted permission has the findings %+v", got)
	}

	got := user.judgeTopics(layout, acl.Write, []string{"writable", "silent"})
	if len(got) != 1 || got[0].Result != api.CheckUnknown || got[0].Refusal != nil {
		t.Errorf("permissions that the source does not show have the findings %+v", got)
	}

	got = user.judgeTopics(layout, acl.Write, []string{"hidden", "readable", "writable"})
	if len(got) != 1 || got[0].Result != api.CheckNotReady || !errors.Is(got[0].Refusal, api.ErrRefused) {
		t.Fatalf("missing permissions have the findings %+v", got)
	}
	testkit.Golden(t, "commands", strings.Join(got[0].Commands, "\n"))
}

// Any client of the source can choose the name of a group, and an operator pastes these commands into a shell.
func TestGrantsQuoteNames(t *testing.T) {
	groups := []string{"plain-1", "*", "it's $HOME", "two\nlines"}
	commands := account{"127.0.0.1:1", "User:mirror"}.grants("--operation Read", "--group", groups)
	testkit.Golden(t, "commands", strings.Join(commands, "\n"))
}

func TestProgressOfAFirstCopy(t *testing.T) {
	topic := &metadata.Topic{Name: "orders", Mirroring: &metadata.Mirroring{State: metadata.Following}}
	got := describeTopic(topic, []api.MirrorPartition{
		{SourceStart: 1000, SourceEnd: 1100, End: 0, Rate: 5}, // the source has removed its first records
		{Partition: 1, SourceEnd: 200, End: 200, CaughtUp: true},
		{Partition: 2, SourceEnd: 200, End: 100, Rate: 50},
		{Partition: 3, SourceStart: -1, SourceEnd: -1},
	}, &link.ManagerReport{})

	if got.State != api.MirrorStateCopying || got.LagRecords != 200 || got.Percent != 60 || got.SecondsLeft != 20 {
		t.Errorf("got %+v, want a copy at 60 percent that lacks 200 records, for 20 s", got)
	}
}
