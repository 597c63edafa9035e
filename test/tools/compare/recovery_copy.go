//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sys/unix"

	"chronik/test/lib/loadgen"
)

var (
	voteTime  = quantity{"a wiped node votes in all partitions", "s"}
	copyTime  = quantity{"it has all bytes", "s"}
	copyRate  = quantity{"speed of the rejoin", "MB/s"}
	bareRate  = quantity{"speed of a bare copy", "MB/s"}
	copyRatio = quantity{"time until it has all bytes ÷ a bare copy's", ""}

	// copyStage has a cluster of its own, with few partitions and many bytes.
	copyStage = stage{name: "copy", run: (*trial).copyAll, shows: []quantity{
		voteTime, copyTime, copyRate, bareRate, copyRatio,
	}}
)

var (
	aloneVoteTime  = quantity{"a wiped node votes without producers", "s"}
	loadedVoteTime = quantity{"a wiped node votes beside 10 MB/s", "s"}
	aloneCopyTime  = quantity{"a wiped node rejoins without producers", "s"}
	loadedCopyTime = quantity{"a wiped node rejoins beside 10 MB/s", "s"}
	aloneCopyRate  = quantity{"speed without producers", "MB/s"}
	loadedCopyRate = quantity{"speed beside the producer", "MB/s"}
	copyShare      = quantity{"speed beside the producer ÷ without", ""}
	p99BeforeCopy  = quantity{"the producer's p99 before the wipe", "ms"}
	p99DuringCopy  = quantity{"the producer's p99 during the copy", "ms"}

	// copyLoadStage has a cluster of its own, too.
	copyLoadStage = stage{name: "copy-load", run: (*trial).copyLoaded, shows: []quantity{
		aloneVoteTime, loadedVoteTime, aloneCopyTime, loadedCopyTime, aloneCopyRate, loadedCopyRate, copyShare,
		p99BeforeCopy, p99DuringCopy,
	}}
)

const copyLoadPartitions = 300

// copyLoaded wipes a node twice: without producers, and beside one.
func (t *trial) copyLoaded(ctx context.Context) error {
	err := t.fillUp(ctx, sizedTopic{probeTopic, probePartitions},
		sizedTopic{"filled", copyLoadPartitions - probePartitions})
	if err != nil {
		return err
	}

	n, old, err := t.lose(ctx)
	if err != nil {
		return err
	}
	var alone rejoin
	if _, alone.bytes, err = t.segmentFiles(t.others(n)[0]); err != nil {
		return err
	}
	if alone.voted, alone.took, err = t.voteAndCopy(ctx); err != nil {
		return err
	}
	if err := first(t.checkCopy(ctx, n), os.RemoveAll(old)); err != nil {
		return err
	}
	t.note(aloneVoteTime, alone.voted.Seconds())
	t.note(aloneCopyTime, alone.took.Seconds())
	t.note(aloneCopyRate, alone.rate())

	loaded, err := t.rejoinBeside(ctx, steadyFlow)
	if err != nil {
		return err
	}
	if err := t.checkAll(ctx); err != nil {
		return err
	}
	t.note(loadedVoteTime, loaded.voted.Seconds())
	t.note(loadedCopyTime, loaded.took.Seconds())
	t.note(loadedCopyRate, loaded.rate())
	t.note(copyShare, loaded.rate()/alone.rate())
	t.note(p99BeforeCopy, loaded.p99Before)
	t.note(p99DuringCopy, loaded.p99During)
	return nil
}

func (t *trial) copyAll(ctx context.Context) error {
	if err := t.fillUp(ctx, sizedTopic{probeTopic, probePartitions}); err != nil {
		return err
	}
	n, old, err := t.lose(ctx)
	if err != nil {
		return err
	}
	if err := t.coolDown(old); err != nil {
		return err
	}
	files, bytes, err := t.segmentFiles(t.others(n)[0])
	if err != nil {
		return err
	}
	bare, err := bareCopy(ctx, files, old)
	if err != nil {
		return fmt.Errorf("the bare copy: %w", err)
	}
	t.note(bareRate, float64(bytes)/1e6/bare.Seconds())
	if err := t.coolDown(old); err != nil {
		return err
	}
	voted, took, err := t.voteAndCopy(ctx)
	if err != nil {
		return err
	}
	if err := t.checkCopy(ctx, n); err != nil {
		return err
	}
	t.note(voteTime, voted.Seconds())
	t.note(copyTime, took.Seconds())
	t.note(copyRate, float64(bytes)/1e6/took.Seconds())
	t.note(copyRatio, took.Seconds()/bare.Seconds())
	return nil
}

// voteAndCopy is comeBack, but also returns the time until all replicas vote.
func (t *trial) voteAndCopy(ctx context.Context) (voted, took time.Duration, err error) {
	began := time.Now()
	if voted, err = t.startAndVote(ctx); err != nil {
		return 0, 0, err
	}
	err = t.awaitHealthy(ctx)
	return voted, time.Since(began), err
}

// fillUp makes topics, and writes the bytes of the trial to the last one.
func (t *trial) fillUp(ctx context.Context, topics ...sizedTopic) error {
	if err := t.makeTopics(ctx, topics...); err != nil {
		return err
	}
	if err := t.write(ctx, t.seeds(), t.bytes); err != nil {
		return err
	}
	return t.awaitHealthy(ctx)
}

// makeTopics fails if the disk has no room for the bytes of the trial.
func (t *trial) makeTopics(ctx context.Context, topics ...sizedTopic) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(t.dir, &disk); err != nil {
		return err
	}
	if need := float64((replicas + 1) * t.bytes); float64(disk.Bavail)*float64(disk.Bsize) < need {
		return fmt.Errorf("the disk needs %.0f GB of free space; lower the bytes of this step", need/1e9)
	}
	t.topics = topics
	for _, topic := range topics {
		if err := createTopics(ctx, t.cluster, topic.partitions, topic.name); err != nil {
			return err
		}
	}
	return nil
}

// write adds bytes to the last topic, as fast as the nodes take them.
func (t *trial) write(ctx context.Context, seeds []string, bytes int64) error {
	l, err := loadgen.New(ctx, seeds, &net.Dialer{})
	if err != nil {
		return err
	}
	var acked loadgen.Counts
	err = l.Produce(t.lastTopic().name, large, nil)
	for err == nil && acked.Written < bytes {
		acked, err = l.Count()
		err = first(err, pause(ctx, 10*time.Millisecond))
	}
	if err := first(err, l.Stop()); err != nil {
		return err
	}

	acked, err = l.Count()
	t.filled.Written += acked.Written
	t.filled.Records += acked.Records
	return err
}

// coolDown removes a directory, and leaves the disk without work and the page cache without the nodes' files.
func (t *trial) coolDown(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	_, err := t.dropCache()
	return errors.Join(err, syncDisk(t.dir))
}

// checkAll fails unless each node has its bytes, and each record that a probe had acknowledged can be read.
func (t *trial) checkAll(ctx context.Context) error { return t.checkNodes(ctx, t.nodes) }

// checkNodes is checkAll for a cluster in which only some nodes have replicas.
func (t *trial) checkNodes(ctx context.Context, nodes []*node) error {
	for _, n := range nodes {
		if err := t.checkCopy(ctx, n); err != nil {
			return err
		}
	}
	records, err := t.ledger.check(ctx, t.seeds())
	if err == nil {
		t.say("acknowledged records that were read again", thousands(int64(records)))
	}
	return err
}

// checkCopy fails if the node has fewer bytes, or the topic fewer records, than were acknowledged.
func (t *trial) checkCopy(ctx context.Context, n *node) error {
	acked := t.filled
	_, bytes, err := t.segmentFiles(n)
	if err != nil {
		return err
	}
	if bytes < acked.Written {
		return fmt.Errorf("node %d counts as in sync with %d of %d bytes", n.id, bytes, acked.Written)
	}
	return t.poll(ctx, func() error {
		ends, err := kadm.NewClient(t.clients[n]).ListEndOffsets(ctx, t.lastTopic().name)
		var records int64
		ends.Each(func(o kadm.ListedOffset) { records += o.Offset })
		if records < acked.Records {
			return first(err, ends.Error(), fmt.Errorf("the topic has %d of %d records", records, acked.Records))
		}
		return nil
	})
}

type segmentFile struct {
	path string
	size int64
}

// segmentFiles returns the files with records below a node's directory.
func (t *trial) segmentFiles(n *node) (files []segmentFile, bytes int64, err error) {
	err = fs.WalkDir(os.DirFS(n.dir), ".", func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || !t.peer.(broker).holdsRecords(path) {
			return err
		}
		info, err := d.Info()
		if errors.Is(err, fs.ErrNotExist) { // the node has moved it
			return nil
		}
		if err != nil {
			return err
		}
		files = append(files, segmentFile{filepath.Join(n.dir, path), info.Size()})
		bytes += info.Size()
		return nil
	})
	return files, bytes, err
}

// bareCopy sends the files through one connection on loopback into a new directory. It computes no checksum, and syncs
// each file while it receives the next ones.
func bareCopy(ctx context.Context, files []segmentFile, dir string) (time.Duration, error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return 0, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer func() { _ = l.Close() }()
	out, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return 0, err
	}
	in, err := l.Accept()
	if err != nil {
		return 0, errors.Join(err, out.Close())
	}
	stop := context.AfterFunc(ctx, func() { _ = in.Close() })
	defer stop()
	began := time.Now()
	sent := make(chan error, 1)
	go func() { sent <- errors.Join(sendFiles(out, files), out.Close()) }()
	err = errors.Join(receiveFiles(in, files, dir), in.Close())
	return time.Since(began), errors.Join(err, <-sent)
}

func sendFiles(to net.Conn, files []segmentFile) error {
	for _, file := range files {
		f, err := os.Open(file.path)
		if err != nil {
			return err
		}
		_, err = io.CopyN(to, f, file.size)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

func receiveFiles(from net.Conn, files []segmentFile, dir string) error {
	var syncs sync.WaitGroup
	errs := make([]error, len(files))
	for i, file := range files {
		f, err := os.Create(filepath.Join(dir, fmt.Sprint(i)))
		if err != nil {
			errs[i] = err
			break
		}
		if _, err := io.CopyN(f, from, file.size); err != nil {
			errs[i] = errors.Join(err, f.Close())
			break
		}
		syncs.Go(func() { errs[i] = errors.Join(f.Sync(), f.Close()) })
	}
	syncs.Wait()
	return errors.Join(errs...)
}
