package audit

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/api"
	"chronik/internal/security/acl"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var client = &acl.Client{Listener: "main", Addr: netip.MustParseAddr("10.0.0.9"), User: "a"}

func reads(topic string) acl.Question {
	return acl.Question{
		Principal: client.Principal(), Host: client.Addr, Operation: acl.Read, Resource: acl.Topic, Name: topic,
	}
}

// Equal refusals give one line at once, and then one line a minute with their number.
func TestEqualRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := New(slog.New(slog.NewTextHandler(&out, nil)))
		lines := func(want ...string) {
			t.Helper()
			synctest.Wait()
			l.mu.Lock()
			defer l.mu.Unlock()
			got := strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
			if out.Len() == 0 {
				got = nil
			}
			if len(got) != len(want) {
				t.Fatalf("%d lines, want %d:\n%s", len(got), len(want), out.String())
			}
			for i := range want {
				if !strings.Contains(got[i], want[i]) {
					t.Errorf("line %q, want %q", got[i], want[i])
				}
			}
			out.Reset()
		}
		denied := acl.ACL{
			Resource:   acl.Topic,
			Name:       "ord",
			Pattern:    acl.Prefixed,
			Principal:  "User:a",
			Host:       "*",
			Operation:  acl.Read,
			Permission: acl.Deny,
		}
		for range 5 {
			l.Refused(client, reads("orders"), acl.Decision{By: &denied}, true)
		}
		lines(`audit=true principal=User:a addr=10.0.0.9 listener=main operation=Read resource=Topic name=orders enforced=true by="Deny User:a Read Topic ord (prefix)" count=1`)
		time.Sleep(period + time.Second)
		lines("count=4")
		time.Sleep(3 * period)
		lines()
		l.Refused(client, reads("orders"), acl.Decision{}, true)
		l.Refused(client, reads("orders"), acl.Decision{}, false)
		lines(`by="no ACL" count=1`, "enforced=false")
		for range 3 {
			l.LoginFailed(client, "b", "PLAIN", "wrong password")
		}
		lines("user=b mechanism=PLAIN")
		time.Sleep(2 * period)
		lines("count=2")
	})
}

// A node that stops writes the counts of this minute. After that, its log gets no line from a timer.
func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := New(slog.New(slog.NewTextHandler(&out, nil)))
		for range 4 {
			l.Refused(client, reads("orders"), acl.Decision{}, true)
		}
		l.Close()
		if !strings.Contains(out.String(), "count=3") {
			t.Errorf("the count is missing: %s", out.String())
		}
		l.Refused(client, reads("orders"), acl.Decision{}, true)
		before := out.String()
		time.Sleep(3 * period)
		synctest.Wait()
		if out.String() != before {
			t.Errorf("a line after the end: %s", strings.TrimPrefix(out.String(), before))
		}
	})
}

// A client asks for very many names: lines, memory and the length of a line stay bounded.
func TestManyRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := New(slog.New(slog.NewTextHandler(&out, nil)))
		for i := range 3 * maxLines {
			l.Refused(client, reads(fmt.Sprint("a\nlevel=INFO msg=fake", i, strings.Repeat("x", 30_000))),
				acl.Decision{}, true)
		}
		time.Sleep(period + time.Second)
		synctest.Wait()
		l.mu.Lock()
		defer l.mu.Unlock()
		if n := strings.Count(out.String(), "\n"); n != maxLines+1 ||
			!strings.Contains(out.String(), fmt.Sprint("count=", 2*maxLines)) {
			t.Errorf("%d lines, the last is %s", n,
				out.String()[strings.LastIndex(strings.TrimSpace(out.String()), "\n"):])
		}
		if out.Len() > maxLines*1000 || len(l.events.known) != maxEvents || l.events.order.Len() != maxEvents {
			t.Errorf("%d bytes, %d and %d events", out.Len(), len(l.events.known), l.events.order.Len())
		}
	})
}

// The list of refusals has those that an operator still has to decide about.
func TestDenied(t *testing.T) {
	l := New(slog.New(slog.DiscardHandler))
	l.Refused(client, reads("orders"), acl.Decision{}, false)
	l.Refused(client, reads("bills"), acl.Decision{}, false)
	l.Refused(client, reads("orders"), acl.Decision{}, false)
	l.LoginFailed(client, "b", "PLAIN", "wrong password")
	got := l.Denied(acl.New(nil, nil))
	if len(got) != 2 || got[0].Name != "orders" || got[1].Name != "bills" {
		t.Fatalf("%+v", got)
	}
	if got[0].Count != 2 || got[0].Last.Before(got[1].Last) {
		t.Errorf("%+v", got)
	}
	allowed := acl.ACL{
		Resource:   acl.Topic,
		Name:       "orders",
		Pattern:    acl.Literal,
		Principal:  "User:a",
		Host:       "*",
		Operation:  acl.Read,
		Permission: acl.Allow,
	}
	if got := l.Denied(acl.New([]acl.ACL{allowed}, nil)); len(got) != 1 || got[0].Name != "bills" {
		t.Errorf("after the ACL was added: %+v", got)
	}
	// An idempotent producer needs the permission to write to any topic.
	idempotent := reads(acl.ClusterName)
	idempotent.Operation, idempotent.Resource = acl.IdempotentWrite, acl.Cluster
	l.Refused(client, idempotent, acl.Decision{}, false)
	writes := allowed
	writes.Operation = acl.Write
	if got := l.Denied(acl.New([]acl.ACL{allowed, writes}, nil)); len(got) != 1 || got[0].Name != "bills" {
		t.Errorf("after the ACL for producers was added: %+v", got)
	}
}

// The refusal of a schema names its subject, and ends with an ACL for any topic that gives the schema.
func TestRefusedSubject(t *testing.T) {
	var out bytes.Buffer
	l := New(slog.New(slog.NewTextHandler(&out, nil)))
	defer l.Close()
	l.Refused(client, reads("Money"), acl.Decision{}, true)
	l.RefusedSubject(client, reads("Money"), acl.Decision{}, true, SubjectUse{"Money", []string{"bills", "orders"}})

	if got := l.Denied(acl.New(nil, nil)); len(got) != 2 || got[0].Subject != "Money" || got[1].Subject != "" {
		t.Errorf("%+v", got)
	}
	if got := out.String(); strings.Count(got, "subject=") != 1 || !strings.Contains(got, "subject=Money") {
		t.Errorf("the log has %q", got)
	}
	rules := acl.New([]acl.ACL{{
		Resource: acl.Topic, Name: "orders", Pattern: acl.Literal, Principal: "User:a", Host: "*", Operation: acl.Read,
		Permission: acl.Allow,
	}}, nil)
	if got := l.Denied(rules); len(got) != 1 || got[0].Subject != "" {
		t.Errorf("with an ACL for an importer: %+v", got)
	}
}

func TestSum(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	got := Sum([]api.Refusal{
		{Name: "a", Count: 1, First: at(1), Last: at(2)},
		{Name: "a", Subject: "a-key", Count: 2, First: at(3), Last: at(3)},
		{Name: "a", Count: 4, First: at(4), Last: at(5), Enforced: true},
	})
	want := []api.Refusal{
		{Name: "a", Count: 5, First: at(1), Last: at(5), Enforced: true},
		{Name: "a", Subject: "a-key", Count: 2, First: at(3), Last: at(3)},
	}
	if !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
}

// A flood of failed changes is bounded, and holds back no change that has or may have taken effect.
func TestOutcomesOfChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := New(slog.New(slog.NewTextHandler(&out, nil)))
		defer l.Close()
		for i := range 2 * maxLines {
			l.Changed(client, Change{Name: fmt.Sprint(i), Outcome: Failed})
		}
		if n := strings.Count(out.String(), "outcome=failed"); n != maxLines {
			t.Errorf("%d lines of failed changes, want %d", n, maxLines)
		}

		out.Reset()
		long := strings.Repeat("x", 10*maxText)
		change := Change{Operation: "DeleteTopics", Resource: Topic, Name: "orders", Text: long}
		l.Changed(client, change)
		change.Outcome, change.Reason = Unknown, "late"
		l.Changed(client, change)
		const subject = "audit=true principal=User:a addr=10.0.0.9 listener=main operation=DeleteTopics " +
			"resource=Topic name=orders "
		for _, want := range []string{
			"level=INFO msg=changed " + subject + "outcome=done change=" + long + "\n",
			`level=WARN msg="change may have taken effect" ` + subject + "outcome=unknown change=" + long +
				" reason=late\n",
		} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("the log lacks %.200q:\n%.600s", want, out.String())
			}
		}
	})
}

// No ACL settles the refusal of something that only superusers may do.
func TestRefusedNonSuperuser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(slog.New(slog.DiscardHandler))
		defer l.Close()
		l.RefusedNonSuperuser(client, "GET /debug/pprof/heap")
		all := acl.New([]acl.ACL{{
			Resource: acl.Cluster, Name: acl.Wildcard, Pattern: acl.Literal, Principal: "User:a", Host: acl.Wildcard,
			Operation: acl.All, Permission: acl.Allow,
		}}, nil)
		if got := l.Denied(all); len(got) != 1 || got[0].By != "not a superuser" {
			t.Errorf("with all ACLs: %+v", got)
		}
		if got := l.Denied(acl.New(nil, []string{"User:a"})); len(got) != 0 {
			t.Errorf("as a superuser: %+v", got)
		}
	})
}

// The list of refusals is complete since the start, and later since the last refusal that had to go.
func TestDeniedSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(slog.New(slog.DiscardHandler))
		defer l.Close()
		started := time.Now()

		time.Sleep(time.Second)
		dropped := time.Now()
		l.Refused(client, reads("first"), acl.Decision{}, false)
		time.Sleep(time.Second)
		for i := range maxEvents - 1 {
			l.Refused(client, reads(fmt.Sprint(i)), acl.Decision{}, false)
		}
		if got := l.DeniedSince(); !got.Equal(started) {
			t.Errorf("a full list is complete since %v, want %v", got, started)
		}

		l.Refused(client, reads("last"), acl.Decision{}, false)
		if got := l.DeniedSince(); !got.Equal(dropped) {
			t.Errorf("the list is complete since %v, want %v", got, dropped)
		}
	})
}
