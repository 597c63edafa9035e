//go:build long

package nodes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/test/lib/harness"
)

const group = "orders-0"

// TestTransferInSight lets a wiped node receive a snapshot slowly. The transfer must be visible in /v1/transfers of
// the receiver and of the leader that offered it, in the replicas, in the status command and in the metrics. The
// receiver names the follower that sends the bytes. Afterwards the transfer must be visible nowhere.
func TestTransferInSight(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{
		Threshold: 50, Set: []string{"snapshot.max_bytes_per_second=2MiB", "snapshot.backfill=false"},
	})
	c.CreateTopic("orders", 1)
	cl := c.Client(kgo.ProducerLinger(0))
	c.ProduceEach(cl, "orders", 60, 100_000)
	c.Kill(3)
	c.ProduceEach(cl, "orders", 60, 50_000)
	leader, l, err := c.Leader(group)
	if err != nil {
		t.Fatal(err)
	}
	dead := status(t, c)
	r := rowOf(dead, 3)
	if r.State != "unreachable" || r.Role != "follower" || r.Progress == nil {
		t.Fatalf("node 3 is dead, and its replica %+v", r)
	}
	if r.LagBytes < 60*50_000 || min(r.LagEntries, r.MatchIndex) < 60 || r.MatchIndex+r.LagEntries != l.LastIndex {
		t.Errorf("node 3 is dead, and its replica %+v, leader %+v", r.Progress, l)
	}
	c.Wipe(3)
	c.Restart(3)
	checkWatch := watch(t, c) // from the start, because the transfer takes only seconds
	giver := 3 - leader
	var in api.Transfer
	c.Eventually(10*time.Second, "a transfer is well under way on both nodes", func() error {
		var err1, err2 error
		in, err1 = transferOf(c, 3, "in")
		_, err2 = transferOf(c, leader, "out")
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		if in.BytesDone < in.BytesTotal/4 {
			return fmt.Errorf("%+v", in)
		}
		return nil
	})
	if in.RaftGroup != group || in.Topic != "orders" || in.Partition != 0 {
		t.Errorf("the partition of %+v", in)
	}
	if int(in.Source) != leader || in.Target != 3 || in.State != "transferring" || in.Attempts != 1 {
		t.Errorf("the way of %+v", in)
	}
	if in.Index < 100 || in.Term == 0 || in.BytesDone == 0 || in.BytesTotal < 9_000_000 {
		t.Errorf("the size of %+v", in)
	}
	if in.BytesPerSecond < 100_000 || in.SecondsLeft <= 0 || in.Seconds <= 0 {
		t.Errorf("the speed of %+v", in)
	}
	if n := fmt.Sprint("node ", giver); len(in.From) == 0 ||
		!slices.ContainsFunc(in.From, func(f api.TransferSource) bool {
			return f.Source == n && f.Bytes > in.BytesReceived/2
		}) {
		t.Errorf("the bytes come from %+v, not from %s", in.From, n)
	}
	live := status(t, c)
	r = rowOf(live, 3)
	if r.State != "receiving-snapshot" || r.Transfer == nil || r.Progress == nil {
		t.Fatalf("%+v", r)
	}
	if r.LagEntries == 0 || r.LagBytes == 0 {
		t.Errorf("%+v", r.Progress)
	}
	if len(live.Transfers) != 1 || live.Transfers[0].Target != 3 || live.Transfers[0].Direction != "in" {
		t.Errorf("transfers: %+v", live.Transfers)
	}
	metrics := scrape(t, c, 3)
	for _, want := range []string{
		`chronik_snapshot_transfers{direction="in"} 1`,
		fmt.Sprintf(`chronik_snapshot_transfer_attempts{direction="in",peer="%d"} 1`, leader),
		`chronik_raftgroup_replica_info{partition="0",role="learner",state="receiving-snapshot",topic="orders"} 1`,
	} {
		if !strings.Contains(metrics, want+"\n") {
			t.Errorf("no %s in node 3's metrics", want)
		}
	}
	checkWatch()
	c.Eventually(20*time.Second, "node 3 is whole", func() error { return voters(c, group, 120) })
	c.Eventually(10*time.Second, "nothing is on its way any more", func() error {
		v := status(t, c)
		for _, r := range v.Replicas {
			if r.State != "running" || r.Role == "learner" || r.Progress == nil {
				return fmt.Errorf("%+v", r)
			}
			if r.LagEntries != 0 || r.LagBytes != 0 {
				return fmt.Errorf("%+v", r.Progress)
			}
		}
		if len(v.Transfers) > 0 {
			return fmt.Errorf("%+v", v.Transfers)
		}
		return nil
	})
}

// statusView holds the fields of chronik status --json that scripts read.
type statusView struct {
	Replicas  []api.Replica
	Transfers []api.Transfer
}

func status(t *testing.T, c *harness.Cluster) (v statusView) {
	t.Helper()
	out, err := c.CLI("status", "--json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(out), &v); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return v
}

// rowOf returns a node's replica of the partition.
func rowOf(v statusView, node int32) api.Replica {
	for _, r := range v.Replicas {
		known := r.State == "unreachable" || r.LastIndex > 0 || r.Transfer != nil
		if r.RaftGroup == group && r.Node == node && known {
			return r
		}
	}
	return api.Replica{}
}

func transferOf(c *harness.Cluster, id int, direction string) (api.Transfer, error) {
	var all struct {
		Transfers []api.Transfer `json:"transfers"`
	}
	if err := c.Get(id, "/v1/transfers", &all); err != nil {
		return api.Transfer{}, err
	}
	for _, tr := range all.Transfers {
		if tr.RaftGroup == group && tr.Direction == direction {
			return tr, nil
		}
	}
	return api.Transfer{}, fmt.Errorf("node %d: no transfer %s in %+v", id, direction, all.Transfers)
}

// watch starts status --watch. The function that it returns checks the output, and ends the command.
func watch(t *testing.T, c *harness.Cluster) func() {
	t.Helper()
	file, err := os.CreateTemp(t.TempDir(), "watch")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	cmd := exec.CommandContext(t.Context(), c.Exe, "status", "--watch", "-o", "wide", "--bootstrap",
		strings.Join(c.Bootstrap(), ","))
	var errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = file, &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return func() { endWatch(t, c, cmd, file.Name(), &errs) }
}

// endWatch checks that status has refreshed without control characters, and that Ctrl-C gives exit code 0.
func endWatch(t *testing.T, c *harness.Cluster, cmd *exec.Cmd, file string, errs *bytes.Buffer) {
	t.Helper()
	var text []byte
	c.Eventually(10*time.Second, "status refreshes and shows the transfer", func() (err error) {
		if text, err = os.ReadFile(file); err != nil {
			return err
		}
		if bytes.Count(text, []byte("cluster ")) < 2 || !bytes.Contains(text, []byte("transferring")) {
			return fmt.Errorf("it has printed\n%s", text)
		}
		return nil
	})
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil || errs.Len() > 0 {
		t.Errorf("Ctrl-C of status --watch: %v, %s", err, errs.String())
	}
	if bytes.ContainsFunc(text, func(r rune) bool { return r < ' ' && r != '\n' }) {
		t.Errorf("control characters in a file: %q", text)
	}
	for _, want := range []string{"MATCH", "LAG BYTES", "receiving-snapshot", "TRANSFER  FROM  TO"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func scrape(t *testing.T, c *harness.Cluster, id int) string {
	t.Helper()
	resp, err := http.Get("http://" + c.Node(id).Admin + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s, %v", resp.Status, err)
	}
	return string(b)
}
