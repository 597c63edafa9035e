package connect

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestFirstAnswer checks that silent and failing addresses do not stop the search, and how long they delay it.
func TestFirstAnswer(t *testing.T) {
	const silent, broken = -1, -2
	for _, c := range []struct {
		name  string
		takes []time.Duration // until the answer, or silent or broken
		want  int             // the winner, or -1
		after time.Duration
	}{
		{"the first", []time.Duration{time.Millisecond, 0, 0}, 0, time.Millisecond},
		{
			"the second, because the first is silent",
			[]time.Duration{silent, time.Millisecond, 0},
			1,
			headStart + time.Millisecond,
		},
		{"the last, because the others are silent", []time.Duration{silent, silent, 0}, 2, 2 * headStart},
		{"the next at once after an error", []time.Duration{broken, broken, 0}, 2, 0},
		{"a slow one", []time.Duration{2 * time.Second, broken, broken}, 0, 2 * time.Second},
		{"none", []time.Duration{broken, broken}, -1, 0},
		{"none in time", []time.Duration{silent, broken}, -1, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			began := time.Now()
			got, errs := firstAnswer(ctx, len(c.takes), headStart, func(ctx context.Context, i int) (int, error) {
				switch c.takes[i] {
				case broken:
					return 0, os.ErrInvalid
				case silent:
					<-ctx.Done()
					return 0, ctx.Err()
				default:
					time.Sleep(c.takes[i])
					return i + 1, nil
				}
			}, nil)
			if got-1 != c.want || (len(errs) > 0) != (c.want < 0) || time.Since(began) != c.after {
				t.Errorf("%s: %d after %v, %v; want %d after %v", c.name, got-1, time.Since(began), errs, c.want,
					c.after)
			}
			for _, err := range errs {
				if err == nil {
					t.Errorf("%s: an error is missing: %v", c.name, errs)
				}
			}
		})
	}
}

// TestFirstAnswerDropsLate checks that results which come too late are released.
func TestFirstAnswerDropsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dropped := 0
		got, _ := firstAnswer(t.Context(), 2, headStart, func(_ context.Context, i int) (int, error) {
			time.Sleep([]time.Duration{2 * headStart, headStart / 2}[i])
			return i, nil
		}, func(int) { dropped++ })
		time.Sleep(time.Second)
		synctest.Wait()
		if got != 1 || dropped != 1 {
			t.Errorf("%d, dropped %d", got, dropped)
		}
	})
}

// TestDialWrongCA checks the kind of error after a certificate of a wrong CA: only after an error of the network does a
// Kafka client ask another broker.
func TestDialWrongCA(t *testing.T) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	_, err := dialWith(&tls.Config{RootCAs: x509.NewCertPool()})(t.Context(), "tcp", s.Listener.Addr().String())
	network, authority := (*net.OpError)(nil), x509.UnknownAuthorityError{}
	if !errors.As(err, &network) || !errors.As(err, &authority) {
		t.Errorf("%v", err)
	}
}

// TestShardErrors checks that an error of one broker is shown without the words of the client library.
func TestShardErrors(t *testing.T) {
	err := fmt.Errorf("group g: %w",
		&kadm.ShardErrors{Name: "DescribeGroups", Errs: []kadm.ShardError{{Err: kerr.CoordinatorNotAvailable}}})
	if got := kafkaerr.Text(err); got != "group g: COORDINATOR_NOT_AVAILABLE: The coordinator is not available." {
		t.Error(got)
	}
	if got := HintOf(err); !strings.Contains(got, "chronik status") {
		t.Errorf("hint %q", got)
	}
}

// TestDefaults checks that --bootstrap takes precedence over the environment.
func TestDefaults(t *testing.T) {
	for _, c := range []struct{ flag, env, want string }{
		{"", "", "127.0.0.1:9092"},
		{"", "a:1, b:2,", "a:1,b:2"},
		{"", `"a:1;b:2"`, "a:1,b:2"},
		{"c:3", "a:1", "c:3"},
	} {
		t.Setenv("CHRONIK_BOOTSTRAP", c.env)
		b := Bootstrap{Addrs: c.flag}
		if got, err := b.Seeds(); err != nil || strings.Join(got, ",") != c.want {
			t.Errorf("flag %q, environment %q: %v, %v; want %s", c.flag, c.env, got, err, c.want)
		}
	}
}

// TestSilentBroker: a node that waits for others accepts connections and answers nothing. Commands give up in time.
func TestSilentBroker(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	b := Bootstrap{Addrs: l.Addr().String()}
	_, err = b.Client(ctx)
	testkit.WantErr(t, err, context.DeadlineExceeded)
}

// TestRetryReason checks that the errors of the client's log are found.
func TestRetryReason(t *testing.T) {
	var r RetryReason
	r.Log(kgo.LogLevelWarn, "unable to open connection to broker", "addr", "a:1", "err", syscall.ECONNREFUSED)
	if got := r.Reason(true); got != "connection refused" || r.Reason(true) != "" {
		t.Errorf("%q", got)
	}
	r.Log(kgo.LogLevelDebug, "produced", "broker", "1", "to", "t[0{retrying@-1,3("+kerr.KafkaStorageError.Error()+")}]")
	testkit.Golden(t, "a storage error", r.Reason(true))
}

// TestAskAnyAfterAnError: only a repeatable change goes to a second node, and only a missing route means an older one.
func TestAskAnyAfterAnError(t *testing.T) {
	for _, c := range []struct {
		req    adminapi.Request[api.Plan]
		status int
		text   string
		asked  int
	}{
		{adminapi.DrainNode{Node: 1}, http.StatusServiceUnavailable, "no leader", 2},
		{onlyOnce{}, http.StatusServiceUnavailable, "no leader", 1},
		{adminapi.DrainNode{Node: 1}, http.StatusNotFound, "there is no node 1", 2},
		{onlyOnce{}, http.StatusNotFound, "404 page not found", 2},
	} {
		asked := make(chan struct{}, 2)
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			asked <- struct{}{}
			if c.text == "404 page not found" {
				w.Header().Set(adminapi.CodeHeader, string(adminapi.UnknownRoute))
			}
			http.Error(w, c.text, c.status)
		}))
		n := api.Node{Admin: s.Listener.Addr().String()}
		_, err := AskAny(t.Context(), &api.Cluster{Nodes: []api.Node{n, n}}, c.req)
		s.Close()
		if len(asked) != c.asked {
			t.Errorf("%T, %s: %d nodes were asked: %v", c.req, c.text, len(asked), err)
		}
		testkit.GoldenErr(t, fmt.Sprintf("%T, %s", c.req, c.text), err, testkit.MaskPorts)
	}
}

type onlyOnce struct {
	adminapi.Op[api.Plan] `route:"POST /once" needs:"alter"`
}
