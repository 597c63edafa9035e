//go:build long

package upgrade

import (
	"bytes"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/checkpoint"
	"chronik/test/lib/harness"
)

// The records in the fixture of version 16. The object store has the first backedUp records of both topics.
const (
	pairTopic = "pair" // it has two replicas, and savedTopic has three

	backedUp, tripleRecords, pairRecords = 20, 30, 50

	// corruptRecord of savedTopic is intact only on node 3. It is not in the last batch, which each start reads.
	corruptRecord = 25
	// loggedRecord of pairTopic is in no checkpoint, so a start needs its entry in the Raft log. savedTopic is shorter,
	// so no other entry has this value.
	loggedRecord = 40
)

const schedulingSetting = "client.scheduling.enable"

// TestFixtureOfVersion16 writes a cluster with the formats that release 0.9 has added, or checks all that are kept.
// The Raft logs have parity, and that of node 3 has its own directory. Checkpoints, store.id and owner have copies. The
// metadata has the setting of the scheduler. One partition has two replicas. Another one has the mark of an unfinished
// repair on nodes 1 and 2.
func TestFixtureOfVersion16(t *testing.T) {
	if *write != "" {
		t.Run("write", func(t *testing.T) { writeVersion16(t, programOf(t, *write)) })
	}
	kept, err := filepath.Glob("testdata/version16/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}

	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Run("files", func(t *testing.T) { checkFilesOf16(newKeptCluster(t, keptSite(t, name))) })
			t.Run("restore", func(t *testing.T) { restoreVersion16(t, keptSite(t, name)) })
			t.Run("start", func(t *testing.T) { startVersion16(newKeptCluster(t, keptSite(t, name))) })
			t.Run("repair", func(t *testing.T) { repairVersion16(newKeptCluster(t, keptSite(t, name))) })
		})
	}
}

func writeVersion16(t *testing.T, exe string) {
	c := newKeptCluster(t, site(t.TempDir()))
	testkit.NoErr(t, os.Mkdir(c.logDisk(), 0o700))
	for id := 1; id <= 3; id++ {
		c.startOf16(exe, id, "--set", "object_store.upload_interval=1h")
	}
	o, p := c.operator(), c.nodes[1]
	o.exe = exe
	o.awaitHealthy()

	const create = "topic create --partitions=1 --config=retention.ms=-1 "
	o.await("", turnSchedulingOff)
	o.do(create + savedTopic)
	o.do(create + pairTopic + " --replication-factor=2")
	p.save(t, savedTopic, 0, backedUp)
	p.save(t, pairTopic, 0, backedUp)
	o.await("", fmt.Sprintf("group reset --create --topic %s --to %d %s", savedTopic, keptOffsets[savedTopic], group))
	o.await("", fmt.Sprintf("group reset --topic %s --to %d %s", pairTopic, keptOffsets[pairTopic], group))
	o.await("", "backup now")

	p.save(t, savedTopic, backedUp, tripleRecords)
	c.awaitWhole(tripleRecords)
	o.await("", "snapshot create")
	p.save(t, pairTopic, backedUp, pairRecords)
	c.awaitEqual(pairTopic, pairRecords, c.nodesWith(loggedRecord))

	// The repair cannot end, because the only intact copy is away.
	c.nodes[3].Kill()
	for id := 1; id <= 2; id++ {
		c.corruptSegment(id)
	}
	eventually(t, "both replicas have the mark", func() error {
		for id := 1; id <= 2; id++ { // a digest reads all records, and fails at the corrupt one
			_ = getJSON(c.nodes[id].Admin, "/v1/digest?partition=0&topic="+savedTopic, new(api.Digest))
		}
		if marks := c.repairMarks(); len(marks) != 2 {
			return fmt.Errorf("the marks are %q", marks)
		}
		return nil
	})
	c.keep(filepath.Join("testdata", "version16", *write+".tar.gz"))
}

// checkFilesOf16 checks that the kept files have the formats for which they are kept.
func checkFilesOf16(c *keptCluster) {
	t := c.t
	for id := 1; id <= 3; id++ {
		for _, name := range c.logFiles(id) {
			if version := binary.BigEndian.Uint32(readFile(t, name)[8:]); version != 4 {
				t.Errorf("%s has the version %d", name, version)
			}
		}

		_, image, err := checkpoint.Decode(readFile(t, c.find(c.dir(id), "replicas/meta.*/g*/checkpoint")[0]))
		testkit.NoErr(t, err)
		for _, want := range []string{`"chronik-metadata","version":13,`, schedulingSetting} {
			if !bytes.Contains(image, []byte(want)) {
				t.Errorf("the metadata of node %d lacks %s", id, want)
			}
		}
	}

	for _, name := range c.filesWithCopies() {
		if !bytes.Equal(readFile(t, name), readFile(t, name+".copy")) {
			t.Errorf("%s differs from its copy", name)
		}
	}

	pair := c.nodesWith(loggedRecord)
	if len(pair) != 2 {
		t.Errorf("%s has replicas on the nodes %v, want two", pairTopic, pair)
	}
	for _, id := range pair {
		if s := c.stripeWith(id, loggedRecord); !s.hasParity() {
			t.Errorf("the stripe at %d of %s has no parity", s.at, s.file)
		}
	}

	if marks := c.repairMarks(); len(marks) != 2 {
		t.Fatalf("the marks are %q, want two", marks)
	}
	for _, mark := range c.repairMarks() {
		if c.hasRecord(filepath.Dir(mark), corruptRecord) {
			t.Errorf("the replica with %s is intact", mark)
		}
	}
}

// restoreVersion16 restores one node from the object store of the cluster.
func restoreVersion16(t *testing.T, s site) {
	p := start(t, restore(t, harness.Binary(t), s.url()), slices.Concat(roomyLog, keepOffsets)...)
	p.checkRecords(t, savedTopic, backedUp, savedValue)
	p.checkRecords(t, pairTopic, backedUp, savedValue)
	p.checkOffsetsAndSetting(t)
}

// startVersion16 starts the cluster as it is kept.
func startVersion16(c *keptCluster) {
	c.checkVersion16()

	for id, p := range c.nodes {
		if strings.Contains(p.Log(), corruptLogLine) {
			c.t.Errorf("node %d takes its intact Raft log for corrupt", id)
		}
	}
}

// corruptLogLine is what a node logs about a bad block in its Raft log.
const corruptLogLine = "found corruption in a file of the raftlog"

// repairVersion16 starts the cluster with faults that only the kept parity and the kept copies can repair. All replicas
// have the same fault, so none can help another.
func repairVersion16(c *keptCluster) {
	t, pair := c.t, c.nodesWith(loggedRecord)
	for _, id := range pair {
		s := c.stripeWith(id, loggedRecord)
		block := (s.at + bytes.Index(s.blocks, recordName(loggedRecord))) / logBlock * logBlock
		overwrite(t, s.file, block, make([]byte, logBlock))
	}
	for _, name := range c.filesWithCopies() {
		overwrite(t, name, 0, make([]byte, len(readFile(t, name))))
	}

	c.checkVersion16()

	for _, id := range pair {
		c.nodes[id].awaitLine(t, corruptLogLine)
	}
}

// checkVersion16 starts this build on the kept cluster, reads all of it, and writes to it.
func (c *keptCluster) checkVersion16() {
	t, o := c.t, c.operator()
	pair, marks := c.nodesWith(loggedRecord), c.repairMarks()

	// Without a leader, no client and no upload reads the corrupt record. So only the mark can tell the node.
	c.startOf16(o.exe, 1)
	p := c.nodes[1]
	eventually(t, "node 1 knows that its replica is corrupt", func() error {
		var all api.Replicas
		if err := getJSON(p.Admin, "/v1/replicas", &all); err != nil {
			return err
		}
		if !slices.ContainsFunc(all.Replicas, isUnderRepair) {
			return fmt.Errorf("its replicas are %+v", all.Replicas)
		}
		return nil
	})

	c.startOf16(o.exe, 2)
	c.startOf16(o.exe, 3)
	eventually(t, "the repairs have ended", func() error {
		for _, mark := range marks {
			if _, err := os.Stat(mark); err == nil || !c.hasRecord(filepath.Dir(mark), corruptRecord) {
				return fmt.Errorf("the replica in %s is not repaired", filepath.Dir(mark))
			}
		}
		return nil
	})
	o.awaitHealthy()

	p.checkOffsetsAndSetting(t)
	p.save(t, savedTopic, tripleRecords, tripleRecords+1)
	p.save(t, pairTopic, pairRecords, pairRecords+1)
	p.checkRecords(t, savedTopic, tripleRecords+1, savedValue)
	p.checkRecords(t, pairTopic, pairRecords+1, savedValue)
	c.awaitEqual(savedTopic, tripleRecords+1, []int{1, 2, 3})
	c.awaitEqual(pairTopic, pairRecords+1, pair)
	o.awaitUpgrade(isLatest)

	for id, p := range c.nodes {
		if strings.Contains(p.Log(), "quarantined") || strings.Contains(p.Log(), "halted replica") {
			t.Errorf("node %d has quarantined a replica", id)
		}
	}
}

func isUnderRepair(r api.Replica) bool {
	return r.Topic == savedTopic && r.State == replicastate.Running && r.Reason != ""
}

// keptOffsets has the committed offset of each topic.
var keptOffsets = map[string]int64{savedTopic: 7, pairTopic: 11}

func (p *process) checkOffsetsAndSetting(t *testing.T) {
	t.Helper()
	p.operator(t).await(schedulingSetting+": false", "export --only settings")

	offsets, err := kadm.NewClient(p.client(t)).FetchOffsets(t.Context(), group)
	for topic, want := range keptOffsets {
		if got, ok := offsets.Lookup(topic, 0); !ok || got.At != want {
			t.Errorf("the group is at %d of %s, want %d: %v", got.At, topic, want, err)
		}
	}
}

// logDisk is the raftlog.dir of node 3.
func (c *keptCluster) logDisk() string { return filepath.Join(string(c.site), "log-3") }

// startOf16 starts a node with the settings of this fixture, and does not wait.
func (c *keptCluster) startOf16(exe string, id int, more ...string) {
	all := slices.Concat(c.settings(), more)
	if id == 3 {
		all = append(all, "--set", "raftlog.dir="+c.logDisk())
	}
	c.start(exe, id, all...)
}

// find returns the files below dir that match a pattern. There must be one.
func (c *keptCluster) find(dir, pattern string) []string {
	c.t.Helper()
	files := testkit.Must(filepath.Glob(filepath.Join(dir, pattern)))
	if len(files) == 0 {
		c.t.Fatalf("%s has no %s", dir, pattern)
	}
	return files
}

func (c *keptCluster) logFiles(id int) []string {
	if id == 3 {
		return c.find(c.logDisk(), "raftlog-*/*.log")
	}
	return c.find(c.dir(id), "raftlog/*.log")
}

// filesWithCopies returns each checkpoint, each store.id, and the owner of the Raft log of node 3.
func (c *keptCluster) filesWithCopies() []string {
	files := c.find(c.logDisk(), "raftlog-*/owner")
	for id := 1; id <= 3; id++ {
		files = slices.Concat(files, c.find(c.dir(id), "store.id"), c.find(c.dir(id), "replicas/*/g*/checkpoint"))
	}
	return files
}

func (c *keptCluster) repairMarks() []string {
	return testkit.Must(filepath.Glob(filepath.Join(string(c.site), "node-*/replicas/*/g*/corrupt")))
}

// recordName is the beginning of savedValue(n), which no other value has.
func recordName(n int) []byte { return []byte(value(n) + " ") }

// hasRecord reports whether a segment in the directories that match a pattern has record n.
func (c *keptCluster) hasRecord(dirs string, n int) bool {
	return slices.ContainsFunc(testkit.Must(filepath.Glob(filepath.Join(dirs, "*.seg"))), func(name string) bool {
		b, err := os.ReadFile(name)
		if !errors.Is(err, os.ErrNotExist) { // a running node may replace the file
			testkit.NoErr(c.t, err)
		}
		return bytes.Contains(b, recordName(n))
	})
}

// nodesWith returns the nodes whose Raft log has record n.
func (c *keptCluster) nodesWith(n int) (ids []int) {
	has := func(name string) bool { return bytes.Contains(readFile(c.t, name), recordName(n)) }
	for id := 1; id <= 3; id++ {
		if slices.ContainsFunc(c.logFiles(id), has) {
			ids = append(ids, id)
		}
	}
	return ids
}

// corruptSegment changes a byte of corruptRecord in the replica of savedTopic on a node.
func (c *keptCluster) corruptSegment(id int) {
	for _, name := range c.find(c.dir(id), "replicas/*/g*/*.seg") {
		b := readFile(c.t, name)
		if at := bytes.Index(b, recordName(corruptRecord)); at >= 0 && !bytes.Contains(b, recordName(tripleRecords)) {
			overwrite(c.t, name, at, []byte("?"))
			return
		}
	}
	c.t.Fatalf("node %d has no segment of %s", id, savedTopic)
}

// The size of a block of the Raft log, and the position of its first stripe (docs/internals/formats/raftlog.md).
const logBlock, firstStripe = 4096, 8192

// A logStripe is the blocks at a position of a file of the Raft log. The last one is the parity.
type logStripe struct {
	file   string
	at     int
	blocks []byte
}

func (s logStripe) hasParity() bool {
	sum := make([]byte, logBlock)
	for block := range slices.Chunk(s.blocks, logBlock) {
		subtle.XORBytes(sum, sum, block)
	}
	return bytes.Equal(sum, make([]byte, logBlock))
}

// stripeWith returns the only stripe in the Raft log of a node that has record n.
func (c *keptCluster) stripeWith(id, n int) logStripe {
	c.t.Helper()
	var found []logStripe
	for _, name := range c.logFiles(id) {
		b := readFile(c.t, name)
		for at := firstStripe; bytes.HasPrefix(b[at:], []byte("STR1")); {
			end := int(binary.BigEndian.Uint32(b[at+28:]))
			if end <= at {
				break // it is left over from an earlier use of the file
			}
			if bytes.Contains(b[at:end], recordName(n)) {
				found = append(found, logStripe{name, at, b[at:end]})
			}
			at = end
		}
	}

	if len(found) != 1 {
		c.t.Fatalf("%d stripes of node %d have record %d, want one", len(found), id, n)
	}
	return found[0]
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(name)
	testkit.NoErr(t, err)
	return b
}

// overwrite changes bytes of a file in place.
func overwrite(t *testing.T, name string, at int, b []byte) {
	t.Helper()
	f := testkit.Must(os.OpenFile(name, os.O_WRONLY, 0))
	_, err := f.WriteAt(b, int64(at))
	testkit.NoErr(t, errors.Join(err, f.Close()))
}
