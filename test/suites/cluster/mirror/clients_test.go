//go:build long

package mirror

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// TestClients moves applications with the usual clients from Kafka to Chronik. None may get an error. There is no
// forwarding, so the first writes in Chronik wait for the cutover.
func TestClients(t *testing.T) {
	needKafka(t)
	k := startKafka(t, apache.Options{Nodes: 1})
	writers, teams := startApplications(k.site, t.Error)
	old := &mirror{startChronik(t, harness.Options{}), "old"}
	old.run("create", "--from", k.bootstrap())
	old.await(api.MirrorStateMirroring)
	for _, m := range teams {
		m.works()
		m.move(old.site)
	}
	old.promote(func() {
		for _, w := range writers { // all stop first, because sarama repeats a write for only 40 s
			w.stop()
		}
		for _, w := range writers {
			w.start(old.site)
		}
	})
	progress(t, writers...)
	judge(old.site, writers, teams)
	old.run("verify")
}

// TestSameAddresses leads the addresses of Kafka to Chronik, while the applications go on running.
func TestSameAddresses(t *testing.T) {
	needKafka(t)
	k := startKafka(t, apache.Options{Nodes: 1, Advertised: relayHost})
	names := startRelay(t, k.addrs)
	public := newSite(t, []string{strings.Replace(k.addrs[0], "127.0.0.1", relayHost, 1)})
	writers, teams := startApplications(public, t.Log) // consumers lose their connections and sessions
	old := &mirror{startChronik(t, harness.Options{}), "old"}
	// The groups have members in Kafka until their sessions end, but these get no records.
	old.run("create", "--from", public.bootstrap(), "--resolve", relayHost+"=127.0.0.1", "--group-wait", "1s")
	old.await(api.MirrorStateMirroring)
	for _, m := range teams {
		m.works()
	}
	old.promote(func() { names.redirect(old.addrs[0]) }, "--accept-loss")
	progress(t, writers...)
	judge(old.site, writers, teams)
}

// startApplications starts a producer and a consumer with each client, on a topic of their own. report gets the
// errors after which a consumer goes on.
func startApplications(at *site, report func(...any)) ([]*writer, []*team) {
	t := at.t
	t.Helper()
	at.create("franz-go", 2)
	writers := []*writer{startWriter(at, "franz-go", "franz-go", idempotent)}
	teams := []*team{startTeam(at, "franz-go", "franz-go")}
	for _, l := range libraries(t) {
		at.create(l.name, 2)
		w := &writer{t: t, name: l.name, topic: l.name, kind: l.kind, program: l.program}
		m := &team{
			t: t, group: l.name, topics: []string{l.name}, program: l.program, report: report,
			seen: map[string]bool{}, floor: map[part]int64{},
		}
		w.start(at)
		m.start(at)
		writers, teams = append(writers, w), append(teams, m)
	}
	return writers, teams
}

// program is a producer or a consumer. It has the arguments, input and output of test/suites/compat/mover.py.
type program func(ctx context.Context, args []string, in io.Reader, out io.Writer) error

type library struct {
	name    string
	kind    kind
	program program
}

// libraries returns the clients besides franz-go. 'make compat WHAT=mirror' installs those that are not written in Go.
func libraries(t *testing.T) (all []library) {
	dir := filepath.Join("..", "..", "compat")
	add := func(name string, k kind, needs string, command ...string) {
		if _, err := os.Stat(filepath.Join(dir, needs)); err != nil {
			t.Run(name, func(t *testing.T) { t.Skip("not installed: test/suites/compat/run.sh --install " + name) })
			return
		}
		all = append(all, library{name, k, external(dir, command)})
	}
	jars, _ := os.ReadFile(filepath.Join(dir, "java/target/classpath")) // it exists if the class does
	add("java", idempotent, "java/target/classes/Mover.class", "java", "-Xmx128m", "-XX:TieredStopAtLevel=1",
		"-cp", "java/target/classes:"+string(jars), "Mover")
	for name, k := range map[string]kind{"confluent-kafka": idempotent, "kafka-python": plain} {
		add(name, k, ".venv-"+name+"/.done", "./.venv-"+name+"/bin/python", "mover.py", name)
	}
	return append(all, library{"sarama", plain, withSarama})
}

func external(dir string, command []string) program {
	return func(ctx context.Context, args []string, in io.Reader, out io.Writer) error {
		cmd := exec.CommandContext(ctx, command[0], slices.Concat(command[1:], args)...)
		var log strings.Builder
		cmd.Dir, cmd.WaitDelay = dir, 10*time.Second
		cmd.Stdin, cmd.Stdout, cmd.Stderr = in, out, &log
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%w: %s", err, log.String())
		}
		return nil
	}
}

// drive runs a program until stopping ends. It calls feed at intervals, got for each record of the output, and
// report for each error there.
func (p program) drive(
	stopping context.Context, t *testing.T, args []string, feed func(io.Writer), got func(*kgo.Record),
	report func(...any),
) {
	in, input := io.Pipe()
	output, out := io.Pipe()
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() {
		for ; stopping.Err() == nil; time.Sleep(writeEvery) {
			feed(input)
		}
		_ = input.Close()
	})
	tasks.Go(func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			r := &kgo.Record{Topic: args[1]}
			if _, err := fmt.Sscanf(lines.Text(), "%d %d", &r.Partition, &r.Offset); err != nil {
				report(args, lines.Text())
				continue
			}
			r.Value = []byte(strings.SplitN(lines.Text(), " ", 3)[2])
			got(r)
		}
	})
	if err := p(t.Context(), args, in, out); err != nil && t.Context().Err() == nil {
		t.Errorf("%v: %v", args, err)
	}
	_, _ = in.Close(), out.Close()
}

func (w *writer) runProgram(stopping context.Context, at *site) {
	feed := func(input io.Writer) { fmt.Fprintln(input, w.value(w.next())) }
	w.program.drive(stopping, w.t, []string{at.bootstrap(), w.topic}, feed, func(r *kgo.Record) {
		number, _ := strconv.Atoi(strings.TrimPrefix(string(r.Value), w.name+" ")) // the program repeats its input
		w.mu.Lock()
		defer w.mu.Unlock()
		w.ledger[number] = entry{fate: stored, part: partOf(r), offset: r.Offset}
		w.stored++
	}, w.t.Error)
	if w.t.Context().Err() == nil && w.count() != len(w.ledger) {
		w.t.Errorf("%s has answers for %d of %d records", w.name, w.count(), len(w.ledger))
	}
}

// runProgram takes each record for committed, because the program commits when it ends.
func (m *team) runProgram(stopping context.Context, at *site, floor map[part]int64) {
	args := []string{at.bootstrap(), m.topics[0], m.group}
	m.program.drive(stopping, m.t, args, func(io.Writer) {}, func(r *kgo.Record) {
		m.note([]*kgo.Record{r}, floor)
		m.noteCommit([]*kgo.Record{r})
	}, m.report)
}

func withSarama(ctx context.Context, args []string, in io.Reader, out io.Writer) error {
	config := sarama.NewConfig()
	config.Producer.RequiredAcks, config.Producer.Return.Successes = sarama.WaitForAll, true
	config.Consumer.Offsets.Initial, config.Consumer.Return.Errors = sarama.OffsetOldest, true
	addrs, topic := strings.Split(args[0], ","), args[1]
	if len(args) > 2 {
		group, err := sarama.NewConsumerGroup(addrs, args[2], config)
		if err != nil {
			return err
		}
		return consumeWithSarama(ctx, group, topic, in, out)
	}
	producer, err := sarama.NewAsyncProducer(addrs, config)
	if err != nil {
		return err
	}
	var tasks sync.WaitGroup
	tasks.Go(func() {
		for m := range producer.Successes() {
			fmt.Fprintln(out, m.Partition, m.Offset, m.Value)
		}
	})
	tasks.Go(func() {
		for err := range producer.Errors() {
			fmt.Fprintln(out, "error", err)
		}
	})
	for lines := bufio.NewScanner(in); lines.Scan(); {
		producer.Input() <- &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(lines.Text())}
	}
	producer.AsyncClose()
	tasks.Wait()
	return nil
}

func consumeWithSarama(
	ctx context.Context, group sarama.ConsumerGroup, topic string, in io.Reader, out io.Writer,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() {
		_, _ = io.Copy(io.Discard, in) // only its end counts
		cancel()
	})
	tasks.Go(func() {
		for err := range group.Errors() {
			fmt.Fprintln(out, "error", err)
		}
	})
	var err error
	for err == nil && ctx.Err() == nil {
		err = group.Consume(ctx, []string{topic}, printer{out})
	}
	return errors.Join(err, group.Close())
}

// printer is a sarama.ConsumerGroupHandler.
type printer struct{ out io.Writer }

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (p printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		fmt.Fprintln(p.out, m.Partition, m.Offset, string(m.Value))
		session.MarkMessage(m, "")
	}
	return nil
}
