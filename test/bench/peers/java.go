//go:build linux

package main

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"chronik/test/bench/loadgen"
)

//go:embed Clients.java
var clientsSource []byte

// javaClients is the process of Clients.java.
type javaClients struct {
	cmd      *exec.Cmd
	commands io.Writer
	answers  *bufio.Scanner
	started  time.Time
	ran      time.Duration // under load, in all
}

// startJava returns errMissing if the machine has no JDK, or cannot fetch Kafka's jars.
func startJava(ctx context.Context, cache, dir string) (*javaClients, error) {
	kafka := &apacheKafka{cache: cache}
	if err := kafka.prepare(ctx); err != nil {
		return nil, err
	}
	if _, err := exec.LookPath("javac"); err != nil {
		return nil, fmt.Errorf("%w: Java's clients need a JDK: %w", errMissing, err)
	}
	source := filepath.Join(dir, "Clients.java")
	if err := os.WriteFile(source, clientsSource, 0o644); err != nil {
		return nil, err
	}
	j := &javaClients{cmd: exec.CommandContext(ctx, kafka.java, "-Xms512m", "-Xmx512m", "-Dlog4j2.level=OFF",
		"-cp", filepath.Join(kafka.libs(), "*"), source)}
	j.cmd.Stderr = os.Stderr
	in, err := j.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := j.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := j.cmd.Start(); err != nil {
		return nil, err
	}
	j.commands, j.answers = in, bufio.NewScanner(out)
	if _, err := j.Count(); err != nil {
		j.close()
		return nil, err
	}
	return j, nil
}

func (j *javaClients) ask(command string) (loadgen.Counts, error) {
	if _, err := fmt.Fprintln(j.commands, command); err != nil {
		return loadgen.Counts{}, fmt.Errorf("Java's clients: %w", err)
	}
	if !j.answers.Scan() {
		return loadgen.Counts{}, errors.Join(errors.New("Java's clients have ended"), j.answers.Err())
	}
	var acknowledged, consumed int64
	if _, err := fmt.Sscan(j.answers.Text(), &acknowledged, &consumed); err != nil {
		return loadgen.Counts{}, fmt.Errorf("Java's clients: %s", j.answers.Text())
	}
	return loadgen.Counts{Records: acknowledged, Written: acknowledged * recordSize, Read: consumed * recordSize}, nil
}

func (j *javaClients) start(seeds []string, topic string) error {
	_, err := j.ask(fmt.Sprintf("start %s %s %d", strings.Join(seeds, ","), topic, recordSize))
	j.started = time.Now()
	return err
}

// Count returns the totals since start.
func (j *javaClients) Count() (loadgen.Counts, error) { return j.ask("count") }

// stop returns the totals when all records are acknowledged.
func (j *javaClients) stop() (loadgen.Counts, error) {
	defer func() { j.ran += time.Since(j.started) }()
	return j.ask("stop")
}

func (j *javaClients) close() {
	_ = j.cmd.Process.Kill() // it may have ended by itself
	_ = j.cmd.Wait()
}
