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

	"chronik/test/lib/harness"
	"chronik/test/lib/loadgen"
)

//go:embed Clients.java
var clientsSource []byte

// lineProcess is a program that answers each line of its input with one line.
type lineProcess struct {
	cmd      *exec.Cmd
	commands io.Writer
	answers  *bufio.Scanner
}

// runJava writes a source file and runs it with the jars in libs. It returns errMissing if the machine has no JDK.
func runJava(ctx context.Context, libs, file string, source []byte, args ...string) (*lineProcess, error) {
	if _, err := exec.LookPath("javac"); err != nil {
		return nil, fmt.Errorf("%w: Java's clients need a JDK: %w", errMissing, err)
	}
	if err := os.WriteFile(file, source, 0o644); err != nil {
		return nil, err
	}
	flags := []string{"-Xms512m", "-Xmx512m", "-Dlog4j2.level=OFF", "-cp", filepath.Join(libs, "*"), file}
	return runLines(ctx, "java", append(flags, args...)...)
}

func runLines(ctx context.Context, program string, args ...string) (*lineProcess, error) {
	j := &lineProcess{cmd: exec.CommandContext(ctx, program, args...)}
	harness.DiesWithParent(j.cmd)
	j.cmd.Stderr = os.Stderr
	in, err := j.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := j.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	j.commands, j.answers = in, bufio.NewScanner(out)
	return j, j.cmd.Start()
}

func (j *lineProcess) exchange(command string) (answer string, err error) {
	if _, err := fmt.Fprintln(j.commands, command); err != nil {
		return "", fmt.Errorf("the clients in %s: %w", j.cmd.Args[0], err)
	}
	if !j.answers.Scan() {
		return "", errors.Join(fmt.Errorf("the clients in %s have ended", j.cmd.Args[0]), j.answers.Err())
	}
	return j.answers.Text(), nil
}

func (j *lineProcess) close() {
	_ = j.cmd.Process.Kill() // it may have ended by itself
	_ = j.cmd.Wait()
}

// javaClients is the process of Clients.java.
type javaClients struct {
	*lineProcess
	started time.Time
	ran     time.Duration // under load, in all
}

// startJava returns errMissing if the machine has no JDK, or cannot fetch Kafka's jars.
func startJava(ctx context.Context, cache, dir string) (*javaClients, error) {
	kafka := &apacheKafka{cache: cache}
	if err := kafka.prepare(ctx); err != nil {
		return nil, err
	}
	process, err := runJava(ctx, kafka.libs(), filepath.Join(dir, "Clients.java"), clientsSource)
	if err != nil {
		return nil, err
	}
	j := &javaClients{lineProcess: process}
	if _, err := j.Count(); err != nil {
		j.close()
		return nil, err
	}
	return j, nil
}

func (j *javaClients) ask(command string) (loadgen.Counts, error) {
	answer, err := j.exchange(command)
	if err != nil {
		return loadgen.Counts{}, err
	}
	var acknowledged, consumed int64
	if _, err := fmt.Sscan(answer, &acknowledged, &consumed); err != nil {
		return loadgen.Counts{}, fmt.Errorf("Java's clients: %s", answer)
	}
	return loadgen.Counts{Records: acknowledged, Written: acknowledged * recordSize, Read: consumed * recordSize}, nil
}

// start runs a producer and a consumer with their defaults. If there are settings, it runs only a producer with these.
func (j *javaClients) start(seeds []string, topic string, settings []string) error {
	words := []string{"start", strings.Join(seeds, ","), topic, fmt.Sprint(recordSize)}
	if len(settings) > 0 {
		words[0] = "produce"
	}
	_, err := j.ask(strings.Join(append(words, settings...), " "))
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
