package apache

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"chronik/test/lib/harness"
)

const (
	kafkaClass     = "kafka.Kafka"
	zooKeeperClass = "org.apache.zookeeper.server.ZooKeeperServerMain"
)

// javaFlags prefer a fast start and little memory to throughput.
var javaFlags = []string{
	"-Xms64m", "-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Xshare:auto",
	"-Xlog:cds*=off", "-Djava.net.preferIPv4Stack=true", "-Dlog4j2.disableJmx=true",
	"-Dzookeeper.sasl.client=false", "-Dzookeeper.jmx.log4j.disable=true",
}

// node is a broker, a controller, both, or ZooKeeper.
type node struct {
	id    int
	class string
	dir   string
	flags []string // for Java

	// The addresses are empty if the node does not have the role.
	client   string
	internal string // for other brokers
	control  string // of a controller, or of ZooKeeper

	process *os.Process
	ended   chan struct{} // closed when the process has ended
	// lastSeen is the latest time at which ZooKeeper may have renewed the session of a killed broker.
	lastSeen time.Time
}

func (n *node) path(name string) string { return filepath.Join(n.dir, name) }

// command returns a command whose process dies with this one.
func command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	harness.DiesWithParent(cmd)
	return cmd
}

func (c *Cluster) java(ctx context.Context, flags []string, class string, args ...string) *exec.Cmd {
	return command(ctx, "java", slices.Concat(javaFlags, c.flags, flags, []string{"-cp", c.classPath, class}, args)...)
}

// launch starts the process of a node, and does not wait until it serves.
func (c *Cluster) launch(n *node) error {
	log, err := os.OpenFile(n.path("log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the child has its own
	flags := append([]string{"-Dlog4j2.configurationFile=" + n.path("log4j2.properties")}, n.flags...)
	// The context of the test ends before its cleanups run, and these may still need the cluster.
	cmd := c.java(context.Background(), flags, n.class, n.path("node.properties"))
	cmd.Dir = n.dir
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	n.process, n.ended = cmd.Process, ended
	go func() {
		defer close(ended)
		_ = cmd.Wait() // the log has the reason
	}()
	return nil
}

func (n *node) running() bool {
	select {
	case <-n.ended:
		return false
	default:
		return n.process != nil
	}
}

func (n *node) endsWithin(d time.Duration) bool {
	select {
	case <-n.ended:
		return true
	case <-time.After(d):
		return false
	}
}

func (n *node) kill() {
	if n.running() {
		_ = n.process.Kill() // it may have ended just now
		<-n.ended
		n.lastSeen = time.Now()
	}
}

func (n *node) endOfLog() string {
	log, err := os.ReadFile(n.path("log"))
	if err != nil {
		return fmt.Sprint("no log: ", err)
	}
	return string(log[max(0, len(log)-4000):])
}
