// Package cgroup finds the control groups of this process, in both versions of cgroups.
package cgroup

import (
	"path"
	"slices"
	"strings"
)

const root = "/sys/fs/cgroup"

// Dirs returns the directories that may have the files of a controller, such as "memory" or "cpu". Many of them do not
// exist. A container sees its own group as the root. A service of systemd has its limits in a group below the root, or
// in a parent of that group. read is os.ReadFile.
func Dirs(read func(string) ([]byte, error), controller string) (dirs []string) {
	own, _ := read("/proc/self/cgroup") // without it, only the root counts
	for line := range strings.Lines("0::/\n" + string(own)) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) != 3 || (f[1] != "" && !slices.Contains(strings.Split(f[1], ","), controller)) {
			continue
		}

		for group := path.Join("/", f[2]); ; group = path.Dir(group) {
			dirs = append(dirs, path.Join(root, group), path.Join(root, controller, group))
			if group == "/" {
				break
			}
		}
	}

	slices.Sort(dirs)
	return slices.Compact(dirs)
}
