package chaos

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/harness"
)

// drill restores the cluster from the object store, runs its first node beside the original, and deletes a topic
// there. The load would notice if that reached the original.
func (ti *tiered) drill(e *env) string {
	ti.store.Mend()
	dir := filepath.Join(e.t.TempDir(), "drill")
	var cluster kadm.Metadata
	e.c.Eventually(time.Minute, "the backup is restored", func() (err error) {
		if cluster, err = kadm.NewClient(e.l.cl).BrokerMetadata(e.t.Context()); err != nil {
			return err
		}
		if _, err = e.c.CLI("snapshot", "create", "--upload"); err != nil {
			return err
		}
		_, err = e.c.CLI("restore", "--from", ti.store.URL, "--cluster", cluster.Cluster, "--node-id", "1",
			"--data-dir", dir)
		return err
	})
	base := harness.FreeBase(e.t, 1)
	addr := func(offset int) string { return fmt.Sprint("127.0.0.1:", base+offset) }
	node := exec.Command(e.c.Exe, "start", "--node-id", "1", "--data-dir", dir, "--set", ti.store.Setting(),
		"--kafka-addr", addr(0), "--raft-addr", addr(100), "--admin-addr", addr(200))
	var log strings.Builder
	node.Stdout, node.Stderr = &log, &log
	if err := node.Start(); err != nil {
		e.t.Fatal(err)
	}
	defer func() {
		_, _ = node.Process.Kill(), node.Wait() // Wait reports the signal
		if e.t.Failed() {
			e.t.Logf("log of the restored node: %s", &log)
		}
	}()
	cl := e.c.Client(kgo.SeedBrokers(addr(0)))
	defer cl.Close()
	e.c.Eventually(30*time.Second, "the restored node deletes a topic", func() error {
		ctx, cancel := context.WithTimeout(e.t.Context(), 20*time.Second)
		defer cancel()
		adm := kadm.NewClient(cl)
		named, err := adm.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		if len(named.Brokers) > 1 {
			e.t.Fatalf("the restored node names the brokers %+v", named.Brokers)
		}
		done, err := adm.DeleteTopic(ctx, e.l.o.topic)
		return errors.Join(err, done.Err)
	})
	return "its node deleted the topic " + e.l.o.topic
}
