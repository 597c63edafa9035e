package bundle

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// troubled is a cluster. Node 1 has an older release, and hangs in all requests about the cluster. Node 2 is healthy.
// Node 3 is frozen. Only the other nodes reach node 4. All clocks are a minute ahead.
func troubled() Options {
	get := func(ctx context.Context, n api.Node, target string) ([]byte, error) {
		switch {
		case n.ID == 1 && strings.HasPrefix(target, "/v1/debug/"):
			return nil, &adminapi.Error{Code: adminapi.UnknownRoute}
		case n.ID == 1 && strings.HasPrefix(target, "/v1/"), n.ID == 3, strings.HasSuffix(target, "node=3"):
			<-ctx.Done()
		case n.ID == 4:
			return nil, errors.New("refused")
		case strings.HasSuffix(target, "seconds=30"):
			time.Sleep(30 * time.Second)
		}
		now := time.Now().Add(time.Minute).Format(time.RFC3339)
		return fmt.Appendf(nil, `{"time":%q,"of":"%d%s","url":"s3://b?key=1"}`, now, n.ID, target), ctx.Err()
	}
	return Options{
		Cluster: &api.Cluster{Nodes: []api.Node{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4}}}, Get: get,
		Timeout: 10 * time.Second, Profile: 30 * time.Second,
		Status: func(context.Context) ([]byte, error) { return []byte("not healthy"), nil },
	}
}

func TestTroubledCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		index := testkit.Must(Write(t.Context(), &out, troubled()))
		if took := time.Since(index.Created); took > time.Minute {
			t.Errorf("it takes %v", took)
		}
		files := testkit.Must(zip.NewReader(bytes.NewReader(out.Bytes()), int64(out.Len())))

		var reason string
		for _, m := range index.Missing {
			if m.File == "node-1/log.txt" {
				reason = m.Reason
			}
		}
		testkit.Golden(t, "log of an older node", reason)

		for name, want := range map[string]string{
			"node-1/metrics.txt": `"s3://b?(hidden)"`, "node-2/cpu.pprof": "seconds=30", "status.txt": "not healthy",
			"node-4/log.txt": "2/v1/debug/files/log.txt?node=4", "cluster/topics.json": "2/v1/topics",
			"index.json": reason,
		} {
			if text, err := fs.ReadFile(files, name); !strings.Contains(string(text), want) {
				t.Errorf("%s: %s, %v", name, text, err)
			}
		}
		for _, want := range []Missing{
			{"node-1/health.json", "context deadline exceeded"},
			{"node-3/log.txt", "context deadline exceeded"},
			{"node-4/metrics.txt", "refused"},
		} {
			if !slices.Contains(index.Missing, want) {
				t.Errorf("%v is not among %v", want, index.Missing)
			}
		}
		if !slices.Equal(index.Clocks, []Clock{{2, 60_000, 0}, {4, 60_000, 0}}) {
			t.Errorf("clocks: %v", index.Clocks)
		}
	})
}

func TestFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		testkit.NoErr(t, r.Close())
		_, err := Write(t.Context(), w, troubled())
		testkit.WantErr(t, err, io.ErrClosedPipe)
	})
}

func TestPasswordsInErrors(t *testing.T) {
	inJSON := redacted("cluster/mirrors.json", []byte(`["SSL PASSWORD=\"a b\";","next"]`))
	inText := redacted("status.txt", []byte("SSL password=\"a b\";\nnext"))
	if string(inJSON) != `["SSL (hidden)","next"]` || string(inText) != "SSL (hidden)\nnext" {
		t.Errorf("%s\n%s", inJSON, inText)
	}
}
