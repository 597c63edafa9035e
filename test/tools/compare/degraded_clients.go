//go:build linux

package main

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	//go:embed Writer.java
	javaWriter []byte
	//go:embed writer.py
	pythonWriter string
)

const (
	franzGo    = "franz-go"
	javaClient = "Java"
	librdkafka = "librdkafka"

	confluentVersion = "2.16.2"
)

// producer has the methods of franz-go's client.
type producer interface {
	Produce(context.Context, *kgo.Record, func(*kgo.Record, error))
	Close()
}

// library makes the producers of one client, one at a time.
type library struct {
	name string
	open func(seeds []string) (producer, error)
}

var impatient = library{franzGo, func(seeds []string) (producer, error) {
	return impatientClient(seeds)
}}

// withLibraries runs f with the clients that this machine has. The first one is franz-go.
func (b *bench) withLibraries(ctx context.Context, f func([]library) error) error {
	all := []library{impatient}
	for _, c := range []struct {
		name  string
		start func(context.Context) (*lineProcess, error)
	}{{javaClient, b.startJavaWriter}, {librdkafka, b.startPythonWriter}} {
		process, err := c.start(ctx)
		if errors.Is(err, errMissing) {
			b.results.skip(c.name + leftOut + firstLine(err))
			continue
		}
		if err != nil {
			return err
		}
		p := &foreignProducer{process: process}
		var wg sync.WaitGroup
		wg.Go(p.readAnswers)
		defer wg.Wait()
		defer process.close()
		all = append(all, library{c.name, p.open})
	}
	return f(all)
}

func firstLine(err error) string {
	text, _, _ := strings.Cut(err.Error(), "\n")
	return text
}

func (b *bench) startJavaWriter(ctx context.Context) (*lineProcess, error) {
	kafka := &apacheKafka{cache: b.cache}
	if err := kafka.prepare(ctx); err != nil {
		return nil, err
	}
	return runJava(ctx, kafka.libs(), filepath.Join(b.dir, "Writer.java"), javaWriter, probeTopic, fmt.Sprint(streamSize))
}

func (b *bench) startPythonWriter(ctx context.Context) (*lineProcess, error) {
	dir := filepath.Join(b.cache, "confluent-kafka-"+confluentVersion)
	if _, err := os.Stat(dir); err != nil {
		pip := exec.CommandContext(ctx, "python3", "-m", "pip", "install", "-q", "--no-compile", "--upgrade", "--target",
			dir+".part", "confluent-kafka=="+confluentVersion)
		if out, err := pip.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%w: pip cannot fetch confluent-kafka: %w: %s", errMissing, err, out)
		}
		if err := os.Rename(dir+".part", dir); err != nil {
			return nil, err
		}
	}
	return runLines(ctx, "env", "PYTHONPATH="+dir, "python3", "-c", pythonWriter, probeTopic, fmt.Sprint(streamSize))
}

// foreignProducer is one in another language. Its process reads the lines "open BOOTSTRAP", "NAME PARTITION" for each
// record, and "close". A value is the name with spaces in front. The answer is "NAME OFFSET", with -1 for an error.
type foreignProducer struct {
	process *lineProcess
	waiting sync.Map // a func(offset int64) by name
}

func (p *foreignProducer) open(seeds []string) (producer, error) {
	_, err := fmt.Fprintln(p.process.commands, "open", strings.Join(seeds, ","))
	return p, err
}

var errRecordFailed = errors.New("the client has given a record up")

// Produce sends a record of a stream.
func (p *foreignProducer) Produce(_ context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	name := string(bytes.TrimSpace(r.Value))
	p.waiting.Store(name, func(offset int64) {
		if offset < 0 {
			done(r, errRecordFailed)
			return
		}
		r.Offset = offset
		done(r, nil)
	})
	if _, err := fmt.Fprintln(p.process.commands, name, r.Partition); err != nil {
		done(r, err)
	}
}

// Close gives up the records that still wait.
func (p *foreignProducer) Close() {
	p.waiting.Clear()
	fmt.Fprintln(p.process.commands, "close")
}

func (p *foreignProducer) readAnswers() {
	for lines := p.process.answers; lines.Scan(); {
		var name string
		var offset int64
		if _, err := fmt.Sscan(lines.Text(), &name, &offset); err != nil {
			fmt.Fprintln(os.Stderr, "a client says:", lines.Text())
		} else if done, found := p.waiting.LoadAndDelete(name); found {
			done.(func(int64))(offset)
		}
	}
}
