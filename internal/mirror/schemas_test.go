//go:build integration

package mirror_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// The tests in this file move from another schema registry to Chronik's.

func fixedSchema(n int) string { return fmt.Sprintf(`{"type":"fixed","name":"F","size":%d}`, n) }

// oldRecord returns the record with which the other registry stores its schema number n.
func oldRecord(n int) *kgo.Record {
	return &kgo.Record{
		Topic: "_schemas", Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"old%d","version":1,"magic":1}`, n),
		Value: fmt.Appendf(nil, `{"id":%d,"schema":%q}`, n, fixedSchema(n)),
	}
}

func (s *site) register(node int, subject, text string) (int, error) {
	var answer struct{ ID int }
	body := fmt.Sprintf(`{"schema":%q}`, text)
	err := s.Registry(http.MethodPost, node, "/subjects/"+subject+"/versions", body, &answer)
	return answer.ID, err
}

func (s *site) takeOverSchemas(node int) error {
	return s.Registry(http.MethodPut, node, "/chronik/writer", `{"writer":"chronik"}`, nil)
}

func (s *site) expectCompacted() {
	s.r.T.Helper()
	type setting struct{ Name, Value string }
	var topic struct {
		Partitions []struct{}
		Configs    []setting
	}
	must(s.r.T, s.Get(1, "/v1/topics/_schemas", &topic))
	if len(topic.Partitions) != 1 || !slices.Contains(topic.Configs, setting{"cleanup.policy", "compact"}) {
		s.r.T.Fatalf("rule G16: %+v", topic)
	}
}

func TestSchemasMoveWithTheirTopic(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		old := r.Kafka("old", kafkamodel.Options{})
		first := oldRecord(1)
		old.CreateTopic("_schemas", 1, "cleanup.policy=delete").Partition(0).Append(
			string(first.Key) + "=" + string(first.Value))
		s := mirrorOf(r, 1, old.Addrs())
		s.await("_schemas", api.MirrorStateMirroring)
		var text string
		must(r.T, s.Registry(http.MethodGet, 1, "/schemas/ids/1/schema", "", &text))
		testkit.GoldenErr(r.T, "takeover", s.takeOverSchemas(1))

		s.do("promote", "topic=_schemas")
		s.await("_schemas", api.MirrorStatePromoted)
		producer := s.Client()
		must(r.T, producer.ProduceSync(r.T.Context(), oldRecord(2)).FirstErr())
		must(r.T, s.takeOverSchemas(1))
		s.expectCompacted()
		if err := producer.ProduceSync(r.T.Context(), oldRecord(3)).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
			r.T.Fatalf("rule G8: the old registry gets %v", err)
		}
		if id, err := s.register(1, "new", `"int"`); id != 3 || text != fixedSchema(1) {
			r.T.Fatal(id, err, text)
		}
	})
}

func TestTopicOfSchemasIsCreatedOnDemand(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newSite(r, 1, map[string]string{"topic.auto_create": "true", "topic.default_partitions": "4"})
		_, err := s.Request(1, &kmsg.MetadataRequest{
			Version: 4, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("_schemas")}},
		})
		must(r.T, err)
		s.expectCompacted()
		_, err = s.register(1, "a", `"int"`)
		must(r.T, err)

		// A topic with the same name is another registry.
		adm := kadm.NewClient(s.Client())
		must(r.T, s.Registry(http.MethodPut, 1, "/chronik/writer", `{"writer":"producers"}`, nil))
		_, err = adm.DeleteTopic(r.T.Context(), "_schemas")
		must(r.T, err)
		_, err = adm.CreateTopic(r.T.Context(), 2, 1, nil, "_schemas")
		must(r.T, err)
		_, err = s.register(1, "a", `"long"`)
		testkit.GoldenErr(r.T, "register", err)
	})
}

// witness knows all schemas whose registration was answered.
type witness struct {
	*site
	mu    sync.Mutex
	texts map[int]string // by id
	// kept has the ids that are never deleted, in the order of their answers.
	kept []int
}

func (w *witness) answered(id int, text string, kept bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if had, ok := w.texts[id]; ok && had != text {
		w.r.T.Errorf("the id %d has the schemas %s and %s", id, had, text)
	}
	w.texts[id] = text
	if kept {
		w.kept = append(w.kept, id)
	}
}

// expectNoRefusal accepts only errors of the cluster. It reports whether the request has succeeded.
func (w *witness) expectNoRefusal(err error) bool {
	if e, ok := errors.AsType[*inproc.StatusError](err); ok && e.Status < 500 {
		w.r.T.Error(err)
	}
	return err == nil
}

// read asks a node for a schema that was answered before. With back 0, that is the newest one.
func (w *witness) read(node, back int) bool {
	w.mu.Lock()
	id := w.kept[max(0, len(w.kept)-1-back)]
	w.mu.Unlock()
	var text string
	ok := w.expectNoRefusal(w.Registry(http.MethodGet, node, fmt.Sprintf("/schemas/ids/%d/schema", id), "", &text))
	if ok {
		w.answered(id, text, false)
	}
	return ok
}

// work registers a schema at one node and reads it at another. It deletes every second one permanently.
func (w *witness) work(n int) {
	node := func() int { return 1 + rand.IntN(3) }
	subject, text := fmt.Sprint("new", n), fixedSchema(n)
	id, err := w.register(node(), subject, text)
	if (err != nil && strings.Contains(err.Error(), "chronik schema takeover")) || !w.expectNoRefusal(err) {
		return
	}
	w.answered(id, text, n%2 == 0)
	w.read(node(), 0)
	for _, path := range []string{"/subjects/" + subject, "/subjects/" + subject + "?permanent=true"} {
		if n%2 == 0 || !w.expectNoRefusal(w.Registry(http.MethodDelete, node(), path, "", nil)) {
			return
		}
	}
}

// disturb takes the leader of the topic away for some time: by a power cut, or by a network that loses all packets.
func (w *witness) disturb(crash bool) {
	var leader int
	w.r.Eventually(time.Minute, "a leader", func() (err error) {
		leader, err = w.Leader("_schemas", 0)
		return err
	})
	if crash {
		w.Crash(leader)
		time.Sleep(5 * time.Second)
		w.Start(leader)
		w.AwaitReady()
		return
	}
	each := func(f func(from string, addrs ...string)) {
		f(inproc.Everyone, w.RaftAddr(leader))
		f(w.Host(leader), w.RaftAddr(1), w.RaftAddr(2), w.RaftAddr(3))
	}
	each(w.r.Net.Hang)
	time.Sleep(10 * time.Second)
	each(w.r.Net.Heal)
	time.Sleep(5 * time.Second)
}

// TestNoIDHasTwoSchemas lets another registry and clients of Chronik's write at the same time, through the takeover
// and changes of the leader.
func TestNoIDHasTwoSchemas(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		w := &witness{site: newSite(r, 3, map[string]string{"topic.auto_create": "true"}), texts: map[int]string{}}
		producer := w.Client(kgo.AllowAutoTopicCreation())
		must(r.T, producer.ProduceSync(r.T.Context(), oldRecord(1)).FirstErr())
		w.answered(1, fixedSchema(1), true)
		var all sync.WaitGroup
		stop := make(chan struct{})
		end := sync.OnceFunc(func() {
			close(stop)
			all.Wait()
		})
		defer end()
		repeat := func(first int, step func(n int)) {
			all.Go(func() {
				for n := first; ; n++ {
					step(n)
					select {
					case <-stop:
						return
					case <-time.After(time.Duration(rand.IntN(3)) * time.Second):
					}
				}
			})
		}
		repeat(2, func(n int) {
			if producer.ProduceSync(r.T.Context(), oldRecord(n)).FirstErr() == nil {
				w.answered(n, fixedSchema(n), true)
			}
		})
		for client := range 3 {
			repeat(1000*(1+client), w.work)
		}
		w.disturb(true)
		r.Eventually(time.Minute, "the takeover", func() error { return w.takeOverSchemas(1 + rand.IntN(3)) })
		w.disturb(false)
		w.disturb(true)
		time.Sleep(10 * time.Second)
		end()
		if len(w.kept) == len(w.texts) {
			r.T.Fatalf("none of %d schemas was deleted", len(w.texts))
		}
		for back := range w.kept {
			if !w.read(1+back%3, back) {
				r.T.Fatal("a healthy cluster does not answer")
			}
		}
	})
}
