//go:build long

package upgrade

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

// TestFixtureOfVersion15 writes a cluster with the formats that release 0.8 has added, or checks all that are kept.
// Node 3 has lost its disk. It has a replica in the middle of its backfill, and one with an inline snapshot. The
// metadata has its version, an ACL for a group and a setting without an effect. The site also has a profiles.toml.
func TestFixtureOfVersion15(t *testing.T) {
	if *write != "" {
		t.Run("write", func(t *testing.T) { writeVersion15(t, programOf(t, *write)) })
	}
	kept, err := filepath.Glob("testdata/version15/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) {
			c := newKeptCluster(t, keptSite(t, name))
			testkit.NoErr(t, errors.Join(c.checkIncomplete(), c.checkInline()))
			c.checkRestore(t, savedRecords)

			o := c.operator()
			for id := 1; id <= 3; id++ {
				c.start(o.exe, id, c.settings()...)
			}
			c.awaitWhole(savedRecords)
			if c.checkIncomplete() == nil {
				t.Error("the backfill has not gone on")
			}
			c.nodes[3].checkRecords(t, savedTopic, savedRecords, savedValue)
			o.awaitUpgrade(isLatest)
			o.await("Group:shop", "acl list --json --local "+o.dir)
			o.await(droppable, "export --only topics")
			c.checkProfiles()

			// Without node 1, a write needs the replica that began with the inline snapshot.
			c.nodes[1].Kill()
			c.nodes[2].save(t, emptyTopic, 0, 1)
		})
	}
}

const emptyTopic, droppable = "empty", "message.downconversion.enable"

func (c *keptCluster) useProfiles() {
	c.t.Setenv("CHRONIK_TEST_PROFILES", filepath.Join(string(c.site), "profiles.toml"))
}

func writeVersion15(t *testing.T, exe string) {
	c := newKeptCluster(t, site(t.TempDir()))
	slow := slices.Concat(c.settings(), []string{
		"--set", "snapshot.backfill_above_bytes=1KiB", "--set", "snapshot.max_bytes_per_second=32KiB",
	})
	for id := 1; id <= 3; id++ {
		c.start(exe, id, slow...)
	}
	o := c.operator()
	o.exe = exe
	o.awaitHealthy()
	const create = "topic create --partitions=1 --config=retention.ms=-1 "
	o.do(create + savedTopic + " --config=segment.bytes=50000")
	o.do(create + emptyTopic + " --config=" + droppable + "=false")
	o.do("acl create --principal Group:shop --consume " + savedTopic + " --local " + o.dir)
	c.nodes[1].save(t, savedTopic, 0, savedRecords)
	o.await("", "backup now")

	c.nodes[3].Kill()
	testkit.NoErr(t, os.RemoveAll(c.dir(3)))
	c.start(exe, 3, slow...)
	eventually(t, "the backfill is under way", func() error { return errors.Join(c.checkIncomplete(), c.checkInline()) })
	for _, p := range c.nodes {
		p.Kill()
	}

	c.useProfiles()
	o.bootstrap = ""
	o.do("profile create other --bootstrap " + keptAddr(2, keptKafka) + " --registry http://" + keptAddr(2, 7392))
	o.do("profile create kept --bootstrap " + keptAddr(1, keptKafka))
	o.do("profile use kept")
	c.keep(filepath.Join("testdata", "version15", *write+".tar.gz"))
}

// checkIncomplete returns nil if a replica of node 3 has some of the files in its list of missing ones, but not all.
func (c *keptCluster) checkIncomplete() error {
	for _, list := range testkit.Must(filepath.Glob(filepath.Join(c.dir(3), "replicas/*/g*", checkpoint.MissingName))) {
		dir, arrived := filepath.Dir(list), 0
		files, err := checkpoint.ReadMissing(vfs.Default, dir)
		if err != nil {
			return err
		}
		for _, f := range files {
			if _, err := os.Stat(filepath.Join(dir, f.Name)); err == nil {
				arrived++
			}
		}
		if 0 < arrived && arrived < len(files) {
			return nil
		}
	}
	return errors.New("no replica is in the middle of a backfill")
}

var inlineInstall = regexp.MustCompile(` replica (\d+) .* generation 1 checkpoint `)

// checkInline returns nil if node 3 has a replica of a topic whose only state is in an install record of the raftlog.
func (c *keptCluster) checkInline() error {
	for _, file := range testkit.Must(filepath.Glob(filepath.Join(c.dir(3), "raftlog", "*.log"))) {
		frames, _ := run(c.t, "debug", "raftlog", file) // the node may be writing the last one
		for _, match := range inlineInstall.FindAllStringSubmatch(frames, -1) {
			pattern := filepath.Join(c.dir(3), "replicas", "*."+match[1], "g*", "checkpoint")
			if len(testkit.Must(filepath.Glob(pattern))) == 0 {
				return nil
			}
		}
	}
	return errors.New("no replica has only an inline snapshot")
}

// checkProfiles reads the kept profiles, and reaches the cluster through the current one.
func (c *keptCluster) checkProfiles() {
	c.useProfiles()
	o := c.operator()
	o.bootstrap = ""
	type profile struct {
		Name, Bootstrap, Registry string
		Current                   bool
	}
	got := fmt.Sprint(awaitJSON[[]profile](o, "profile list", nil))
	want := fmt.Sprint([]profile{
		{"kept", keptAddr(1, keptKafka), "", true},
		{"other", keptAddr(2, keptKafka), "http://" + keptAddr(2, 7392), false},
	})
	if got != want {
		c.t.Fatalf("the profiles are %s, want %s", got, want)
	}
	awaitJSON(o, "health", func(h api.Health) bool { return h.Healthy })
}
