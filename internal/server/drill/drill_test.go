//go:build integration

package drill_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/server/drill"
	"chronik/test/lib/harness/testnode"
)

// TestWhatWouldBeLost: the cluster goes on after the backup in many ways, and none of them fails the drill.
func TestWhatWouldBeLost(t *testing.T) {
	t.Parallel()
	s := newSite(t, nil)
	for _, topic := range []string{"again", "orders", "pay", "trimmed"} {
		s.do("", "topic create -p 1 "+topic)
		s.do("a\nb\nc\n", "produce "+topic)
	}
	s.do("", "topic create empty -p 2")
	s.do("", "topic create carts -p 1 --config cleanup.policy=compact --config segment.bytes=1500")
	carts := s.segments("carts", strings.Repeat("x", 1000)).HighWatermark()
	client := s.c.Client()
	commit := func(group string, offset int64) {
		offsets := kadm.Offsets{}
		offsets.AddOffset("orders", 0, offset, -1)
		s.must(kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets))
	}
	commit("billing", 1)
	payer := s.c.Client(kgo.TransactionalID("payer"), kgo.DefaultProduceTopic("pay"),
		kgo.TransactionTimeout(time.Minute*10))
	s.must(payer.BeginTransaction())
	s.must(payer.ProduceSync(t.Context(), kgo.StringRecord("d"), kgo.StringRecord("e")).FirstErr())
	s.backUp()

	s.must(payer.EndTransaction(t.Context(), kgo.TryCommit))
	s.Eventually(time.Minute, "the marker", func() error {
		if testnode.Broker(s.c, 1).Partition(s.group("pay")).Stats().LastStable < 6 {
			return errors.New("the transaction is open")
		}
		return nil
	})
	s.do("d\ne\n", "produce orders")
	commit("billing", 5)
	commit("late", 2)
	trim := kadm.Offsets{}
	trim.AddOffset("trimmed", 0, 2, -1)
	_, err := kadm.NewClient(client).DeleteRecords(t.Context(), trim)
	s.must(err)
	s.do("", "topic compact carts --wait")
	deleter := kadm.NewClient(client)
	deleter.SetTimeoutMillis(2000) // the cluster waits half of it for the last backup
	s.Eventually(time.Minute, "the deletion", func() error {
		_, _ = deleter.DeleteTopic(t.Context(), "again") // it may take longer than its request
		_, err := deleter.CreateTopic(t.Context(), 1, 1, nil, "again")
		return err
	})
	s.do("z\n", "produce again")

	r, topics := s.passes("")
	compacted := topics[2].Compared // it depends on the time of the passes
	want := []drill.Topic{
		{Topic: "again", Records: 3, Since: "deleted"},
		{Topic: "again", Lost: 1, LostSeconds: 1, Since: "created"},
		{Topic: "carts", Records: min(carts, topics[2].Records), Compared: min(compacted, carts-1)},
		{Topic: "empty"},
		{Topic: "orders", Records: 3, Compared: 3, Lost: 2, LostSeconds: 1},
		{Topic: "pay", Records: 3, Compared: 3, Lost: 3, LostSeconds: 1}, // with the marker
		{Topic: "trimmed", Records: 3, Compared: 1},
	}
	if !slices.Equal(topics, want) {
		t.Errorf("got\n%+v, want\n%+v", topics, want)
	}
	groups := []drill.Group{{Group: "billing", Restored: 1, Behind: 4}, {Group: "late", Lost: 1}}
	if !slices.Equal(r.Groups, groups) || !r.Compared || r.RestoreSeconds <= 0 {
		t.Errorf("%+v", r)
	}
	out, _ := s.drill("", 0)
	s.golden("lost records", out, `^orders`)

	s.c.Stop(1)
	s.fails("the cluster is down", "", 1)
	out, _ = s.drill("--from "+s.url(), 0)
	s.golden("without a cluster", out, `--bootstrap`)
}

// TestFaultsFailTheDrill also shows that the node keeps the results.
func TestFaultsFailTheDrill(t *testing.T) {
	t.Parallel()
	s := newSite(t, nil)
	s.tiered("clicks")
	s.do("", "topic create orders -p 1")
	s.do("a\n", "produce orders")
	s.do("", "snapshot create --upload")
	older := s.objects("orders", "objects/*")
	s.do("b\n", "produce orders")
	s.backUp()
	newest := slices.DeleteFunc(s.objects("orders", "objects/*"),
		func(n string) bool { return slices.Contains(older, n) })
	if d := s.drills(); d != (api.Drills{}) {
		t.Errorf("before the first drill: %+v", d)
	}
	s.passes("")
	good := s.drills()
	if good.LastGood.IsZero() || good.RestoreSeconds <= 0 || !good.LastFailed.IsZero() {
		t.Errorf("after a good drill: %+v", good)
	}
	for _, c := range []struct {
		files  []string
		remove bool
		name   string
	}{
		{newest, false, "corrupt object"},
		{newest, true, "missing object"},
		{s.objects("orders", "manifests/*"), true, "missing manifests"},
		{s.objects("clicks", "segments/*/0")[:1], false, "corrupt segment"},
		{s.objects("clicks", "segments/*/0")[:1], true, "missing segment"},
	} {
		repair := s.spoil(c.files, c.remove)
		s.fails(c.name, "", 1)
		repair()
	}
	s.fails("old backup", "--max-age 1ms", 1)

	s.c.Stop(1)
	s.gate.set(false)
	s.c.Start(1)
	s.c.AwaitReady()
	d := s.drills()
	if d.LastGood != good.LastGood || !d.LastFailed.After(d.LastGood) || !strings.Contains(d.Problem, "--max-age") {
		t.Errorf("after failed drills and a restart: %+v", d)
	}
	var metrics string
	s.must(s.c.Get(1, "/metrics", &metrics))
	for name, at := range map[string]time.Time{"good": d.LastGood, "failed": d.LastFailed} {
		line := fmt.Sprintf("\nchronik_archive_last_%s_drill_timestamp_seconds %g\n", name, float64(at.Unix()))
		if !strings.Contains(metrics, line) {
			t.Errorf("the metrics lack %q", line)
		}
	}
}

// TestBackupDiffers: two clusters with the same id have a different past.
func TestBackupDiffers(t *testing.T) {
	t.Parallel()
	s := newSite(t, nil)
	s.do("", "topic create orders -p 1")
	s.do("a\n", "produce orders")
	s.do("", "snapshot create --upload")
	twin := s.NewCluster("twin", 1, nil)
	_, err := restore.Restore(t.Context(), restore.Options{
		FS: twin.Disk(1), Archive: layout.New(s.gate.Bucket), Dir: "/data", Node: 1,
		Cluster: testnode.Broker(s.c, 1).Source().Cluster().ClusterID,
	})
	s.must(err)
	s.do("b\n", "produce orders")
	s.backUp()
	twin.Start(1)
	twin.AwaitReady()
	s.c = twin
	s.do("c\n", "produce orders")
	flags := "--from " + s.url() + " --bootstrap " + twin.Addr(1)
	s.fails("the twin, which has no store", flags, 1)
}

// TestRecoveryPoints: they date an idle topic, and show that a newest backup is gone.
func TestRecoveryPoints(t *testing.T) {
	t.Parallel()
	s := newSite(t, map[string]string{"object_store.upload_interval": "1s"})
	point := func() (at time.Time) {
		after := time.Now()
		s.Eventually(time.Minute, "a recovery point", func() error {
			var got api.RecoveryPoints
			err := s.c.Get(1, "/v1/snapshots/moments", &got)
			for _, r := range got.RecoveryPoints {
				at = r.To
				if r.MissingRaftGroups == 0 && at.After(after) {
					return nil
				}
			}
			return fmt.Errorf("%+v, %w", got, err)
		})
		return at
	}
	s.do("", "topic create orders -p 1")
	s.do("a\n", "produce orders")
	first := point()
	older := s.objects("orders", "manifests/*")
	s.do("b\n", "produce orders")
	last := point()
	s.gate.set(true)
	r, topics := s.passes("--at " + first.Format(time.RFC3339))
	want := drill.Topic{Topic: "orders", Records: 1, Compared: 1, Lost: 1, LostSeconds: 1}
	if topics[0] != want || !r.CompleteUpTo.Equal(first) || s.drills() != (api.Drills{}) {
		t.Errorf("%+v, %+v, %+v", r, topics, s.drills())
	}
	s.fails("before the first backup", "--at 2020-01-01", 1)
	r, _ = s.passes("")
	if r.CompleteUpTo.Before(last) {
		t.Errorf("complete up to %v, want %v", r.CompleteUpTo, last)
	}
	s.spoil(slices.DeleteFunc(s.objects("orders", "manifests/*"), func(n string) bool {
		return slices.Contains(older, n)
	}), true)
	s.fails("missing manifest", "--from "+s.url(), 1)
	incomplete := "--at " + last.Format(time.RFC3339)
	s.fails("incomplete point", incomplete, 1)
	s.fails("older state", incomplete+" --allow-older", 1)
}

func TestBadInput(t *testing.T) {
	t.Parallel()
	s, other := newSite(t, nil), newSite(t, nil)
	s.backUp()
	other.backUp()
	s.fails("another store", "--from "+other.url()+" --bootstrap "+s.c.Addr(1), 1)
	s.fails("unknown cluster", "--from "+s.url()+" --cluster nobody", 1)
	s.fails("missing directory", "--dir "+s.dir+"/missing", 2)
	s.fails("no directory", "--dir "+os.DevNull, 2)
	s.fails("directory of the store", "--dir "+s.store, 2)
	s.fails("no time", "--at soon", 2)
	s.fails("age of a point", "--at 5m --max-age 1h", 2)
	if d := s.drills(); d != (api.Drills{}) {
		t.Errorf("bad input is noted: %+v", d)
	}
	for _, query := range []string{"", "?restore_ms=1&problem=x", "?restore_ms=-2"} {
		if err := s.c.Post(1, "/v1/backup/drills"+query, nil); err == nil {
			t.Errorf("the node takes %q", query)
		}
	}
}

// interrupter ends a context at a read of the store.
type interrupter struct {
	bucket.Bucket
	part   string // of the object's name
	cancel func()
}

func (i interrupter) ReadAt(ctx context.Context, name string, p []byte, off int64) (int, error) {
	if strings.Contains(name, i.part) {
		i.cancel()
	}
	return i.Bucket.ReadAt(ctx, name, p, off)
}

// TestKeep reads from the restored cluster, also a clone whose segments are not copied yet. It then interrupts drills.
func TestKeep(t *testing.T) {
	t.Parallel()
	s := newSite(t, nil)
	records := s.tiered("clicks")
	s.gate.mu.Lock()
	s.gate.noCopies = true
	s.gate.mu.Unlock()
	s.do("", "topic clone clicks copy")
	s.backUp()
	r, end := s.keep("--from", s.url()) // the cluster cannot read its clone
	for _, topic := range r.Topics {
		if topic.Records != records {
			t.Errorf("%+v, want %d records", topic, records)
		}
	}
	kept := " --bootstrap " + r.Kept.Bootstrap
	for _, line := range []string{"consume clicks", "consume copy", "consume clicks --group look"} {
		code, out, errs := run(t.Context(), "", fmt.Sprint(line, " --from-beginning --max ", records, kept))
		if code != 0 || strings.Count(out, "x") != int(records)*1000 {
			t.Errorf("%s: exit code %d, %d bytes: %s", line, code, len(out), errs)
		}
	}
	for _, line := range []string{
		"produce clicks", "topic create new", "topic delete clicks --yes", "topic alter clicks --config retention.ms=1h",
		"cluster resume-retention --yes", "acl mode off", "topic clone clicks other",
	} {
		if code, out, errs := run(t.Context(), "a\n", line+kept); code != 1 {
			t.Errorf("%s: exit code %d: %s%s", line, code, out, errs)
		}
	}
	http.DefaultClient.CloseIdleConnections()
	end()

	for _, part := range []string{"/objects/", "/segments/"} { // during the restore, and during the reading
		check := s.leavesNothing()
		ctx, cancel := context.WithCancel(t.Context())
		d := drill.New(drill.Options{Store: interrupter{s.gate, part, cancel}, Cluster: r.Cluster, Dir: s.dir})
		_, err := d.Run(ctx)
		if err := errors.Join(err, d.Close()); !errors.Is(err, context.Canceled) {
			t.Errorf("an interruption at %s: %v", part, err)
		}
		check()
	}
}

// TestMirrorIsSilent: the restored cluster has a mirror, and its source gets no connection.
func TestMirrorIsSilent(t *testing.T) {
	t.Parallel()
	s := newSite(t, nil)
	source := s.NewCluster("source", 1, nil)
	var watching atomic.Bool
	source.Node(1).Net.Listen = func(addr string) (net.Listener, error) {
		l, err := net.Listen("tcp", addr)
		return &watched{l, func() {
			if watching.Load() {
				t.Error("the source has got a connection")
			}
		}}, err
	}
	source.Start(1)
	source.AwaitReady()
	if code, _, errs := run(t.Context(), "a\nb\n", "produce orders --bootstrap "+source.Addr(1)); code != 0 {
		t.Fatal(errs)
	}
	s.do("", "mirror create old --from "+source.Addr(1))
	s.Eventually(time.Minute, "the copy", func() error {
		log, err := s.c.Read("orders", 0)
		if err == nil && log.End < 2 {
			err = errors.New("records are missing")
		}
		return err
	})
	s.backUp()
	s.c.Stop(1)
	s.c.Node(1).Net.Dial = func(context.Context, string) (net.Conn, error) { return nil, errors.New("cut off") }
	s.c.Start(1)
	s.c.AwaitReady()
	watching.Store(true)
	r, end := s.keep("--bootstrap", s.c.Addr(1))
	if got := *r.Topics[0]; got != (drill.Topic{Topic: "orders", Records: 2, Compared: 2}) {
		t.Errorf("%+v", got)
	}
	code, out, errs := run(t.Context(), "", "consume orders --from-beginning --max 2 --bootstrap "+r.Kept.Bootstrap)
	if code != 0 || out != "a\nb\n" {
		t.Errorf("exit code %d: %s%s", code, out, errs)
	}
	if code, _, _ := run(t.Context(), "", "mirror verify old --bootstrap "+r.Kept.Bootstrap); code != 1 {
		t.Errorf("a comparison with the source ends with %d", code)
	}
	end()
}

// watched reports each connection.
type watched struct {
	net.Listener
	connected func()
}

func (w *watched) Accept() (net.Conn, error) {
	conn, err := w.Listener.Accept()
	if err == nil {
		w.connected()
	}
	return conn, err
}

// A date in the future would pass any --max-age.
func TestBackupOfAClockThatIsAhead(t *testing.T) {
	t.Parallel()
	s := newSite(t, nil)
	s.c.Stop(1)
	s.c.Node(1).Wall = func() time.Time { return time.Now().Add(24 * time.Hour) }
	s.c.Start(1)
	s.c.AwaitReady()
	s.do("", "topic create orders -p 1")
	s.do("a\n", "produce orders")
	s.backUp()
	if out, _ := s.drill("", 1); !strings.Contains(out, "in the future") {
		t.Error(out)
	}
	s.passes("--max-age 0")
}
