package diagnostics

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/cgroup"
	"chronik/internal/base/nodelog"
	"chronik/internal/cluster/topicconfig"
)

// runtimeVariables are the only variables of the environment that a bundle has.
var runtimeVariables = []string{"GOGC", "GOMEMLIMIT", "GOMAXPROCS", "GODEBUG", "TZ"}

// nodeFile describes the program, and has the node's clock.
func (s *Service) nodeFile() ([]byte, error) {
	variables := map[string]string{}
	for _, name := range runtimeVariables {
		if value, ok := os.LookupEnv(name); ok {
			variables[name] = value
		}
	}
	build := map[string]string{}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, one := range info.Settings {
			if strings.HasPrefix(one.Key, "vcs.") {
				build[one.Key] = one.Value
			}
		}
	}
	host, _ := os.Hostname() // it stays empty
	return json.Marshal(map[string]any{
		"node": s.Node, "version": s.Version, "build": build, "go": runtime.Version(), "time": s.Wall(),
		"host": host, "system": runtime.GOOS + "/" + runtime.GOARCH, "processors": runtime.NumCPU(),
		"gomaxprocs": runtime.GOMAXPROCS(0), "environment": variables,
	})
}

// settingsFile has the settings of the node, and those in its copy of the metadata.
func (s *Service) settingsFile() ([]byte, error) {
	img := s.Metadata.Image()
	topics, groups := map[string]map[string]string{}, map[string]map[string]string{}
	for t := range img.Topics() {
		topics[t.Name] = shareable(t.Configs)
	}
	for name := range img.ConfiguredGroups() {
		groups[name] = img.GroupConfigs(name)
	}
	return json.Marshal(map[string]any{
		"node": s.Config.Shareable(nodelog.Hidden), "node_dynamic": shareable(img.NodeConfigs(s.Node)),
		"cluster": shareable(img.TopicDefaults()), "topics": topics, "groups": groups,
		"cluster_settings": img.ClusterSettings().Named().Shareable(nodelog.Hidden),
	})
}

// shareable keeps numbers, and the values of the topic settings that have an effect. Others may have any text.
func shareable(configs map[string]string) map[string]string {
	out := map[string]string{}
	for name, value := range configs {
		hasEffect := func(s topicconfig.Setting) bool { return s.Name == name && !s.Ignored }
		known := slices.ContainsFunc(topicconfig.Table, hasEffect) ||
			slices.ContainsFunc(topicconfig.ClusterTable, hasEffect)
		if _, err := strconv.ParseFloat(value, 64); err != nil && !known {
			value = nodelog.Hidden
		}
		out[name] = value
	}
	return out
}

// kernelFiles have only counters and limits.
var kernelFiles = []string{
	"/proc/sys/kernel/osrelease", "/proc/uptime", "/proc/loadavg", "/proc/meminfo", "/proc/diskstats",
	"/proc/pressure/cpu", "/proc/pressure/io", "/proc/pressure/memory", "/proc/net/dev", "/proc/net/snmp",
	"/proc/net/sockstat", "/proc/self/status", "/proc/self/limits", "/proc/self/io", "/proc/sys/vm/dirty_ratio",
	"/proc/sys/vm/dirty_background_ratio", "/proc/sys/vm/swappiness", "/proc/sys/fs/file-nr",
	"/sys/devices/system/clocksource/clocksource0/current_clocksource",
}

// cgroupFiles have the limits of a control group, and how often it has met them. Each version of cgroups has some.
var cgroupFiles = []string{
	"cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us", "cpu.stat",
	"memory.max", "memory.high", "memory.events", "memory.limit_in_bytes", "memory.failcnt", "memory.stat",
}

// cgroupLimits returns the cgroupFiles that exist, of the groups of the process and of their parents.
func cgroupLimits(read func(string) ([]byte, error)) (all []byte) {
	for _, file := range cgroupFiles {
		controller, _, _ := strings.Cut(file, ".")
		for _, dir := range cgroup.Dirs(read, controller) {
			if text, err := read(dir + "/" + file); err == nil {
				all = fmt.Appendf(all, "== %s/%s\n%s\n", dir, file, text)
			}
		}
	}
	return all
}

// hostFile has what Linux says about the host, the disks and the process.
func (s *Service) hostFile() []byte {
	var b bytes.Buffer
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // other systems lack it
	for _, dir := range []string{s.Config.Node.DataDir, s.Config.Raftlog.Dir} {
		if dir != "" {
			fmt.Fprintf(&b, "== the disk of %s\n%s\n\n", dir, mountOf(realPath(dir), string(mounts)))
		}
	}
	for _, name := range kernelFiles {
		text, err := os.ReadFile(name)
		if err != nil {
			text = fmt.Appendln(nil, err)
		}
		fmt.Fprintf(&b, "== %s\n%s\n", name, text)
	}
	return append(b.Bytes(), cgroupLimits(os.ReadFile)...)
}

// realPath returns the absolute path without links, as far as it can be found.
func realPath(dir string) string {
	absolute, _ := filepath.Abs(dir)
	resolved, _ := filepath.EvalSymlinks(absolute)
	return cmp.Or(resolved, absolute)
}

// mountOf describes the file system of a directory. It leaves out the source and the options of the file system itself,
// because those of a network disk can have a login.
func mountOf(dir, mountinfo string) string {
	found, longest := "unknown", 0
	for line := range strings.Lines(mountinfo) {
		general, own, _ := strings.Cut(line, " - ")
		fields := strings.Fields(general)
		if len(fields) < 6 {
			continue
		}
		point := strings.ReplaceAll(fields[4], `\040`, " ")
		if len(point) >= longest && strings.HasPrefix(dir+"/", strings.TrimSuffix(point, "/")+"/") {
			kind, _, _ := strings.Cut(own, " ")
			found, longest = fmt.Sprintf("%s at %s, device %s, %s", kind, point, fields[2], fields[5]), len(point)
		}
	}
	return found
}
