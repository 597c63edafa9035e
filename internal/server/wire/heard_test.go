package wire

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/security/acl"
)

func TestHeard(t *testing.T) {
	s := NewServer(Options{})
	h := s.hearingOf(plaintext)
	at := func(n time.Duration) time.Time { return h.began.Add(n * time.Second) }
	for _, step := range []struct {
		second               time.Duration
		key                  kmsg.Key
		client               string
		any, records, steady time.Duration
	}{
		{1, kmsg.Produce, "app", 1, 1, 0},
		{3, kmsg.Fetch, "app", 3, 3, 2},
		{4, kmsg.Metadata, "app", 4, 3, 2},
		{5, kmsg.Produce, api.ProbeClientID, 5, 3, 2},
		{6, kmsg.Produce, "local", 5, 3, 2},
		{7, kmsg.Produce, "app", 7, 7, 0},
	} {
		h.note(&Request{
			Key: step.key.Int16(), ClientID: step.client, Received: at(step.second),
			client: &acl.Client{Local: step.client == "local"},
		})
		want := Heard{Any: at(step.any), Records: at(step.records), Steady: step.steady * time.Second}
		if got, _ := s.Heard(acl.MainListener); got != want {
			t.Errorf("second %d: %+v, want %+v", step.second, got, want)
		}
	}
	if _, ok := s.Heard("other"); ok {
		t.Error("an unknown listener serves")
	}
}

func BenchmarkHeard(b *testing.B) {
	h := &hearing{began: time.Now()}
	r := &Request{Received: h.began.Add(time.Second), client: anonymous}
	for b.Loop() {
		h.note(r)
	}
}
