package config

import (
	"os"
	"regexp"
	"strings"
)

// checkSingleDirs refuses a list in the style of Kafka's log.dirs. It would become the name of one directory, which lies
// on none of the listed disks. A node whose data already lies at that path keeps it.
func (c *Config) checkSingleDirs() error {
	for _, name := range []string{"node.data_dir", "raftlog.dir"} {
		dir := find(name).text(c)
		if !isDirList(dir) {
			continue
		}
		if entries, _ := os.ReadDir(dir); len(entries) == 0 {
			return c.errorf("a node has one data directory, and raftlog.dir can put its Raft log on a second disk; "+
				"combine more disks with RAID or LVM", "%s is the list %q: want one directory", c.at(name), dir)
		}
	}
	return nil
}

// nextPath matches the beginning of an absolute path after a comma.
var nextPath = regexp.MustCompile(`,\s*/`)

// isDirList reports whether dir has a comma that is not part of the name of an existing directory.
func isDirList(dir string) bool {
	comma := strings.LastIndexByte(dir, ',')
	if comma < 0 {
		return false
	}
	restOfName, _, _ := strings.Cut(dir[comma:], "/")
	_, err := os.Stat(dir[:comma] + restOfName)
	return err != nil || nextPath.MatchString(dir)
}
