package diagnostics

import (
	"fmt"
	"io/fs"
	"testing"
)

func TestMountOf(t *testing.T) {
	const mounts = `30 1 0:50 / /my\040data rw,noatime shared:1 - cifs //u:secret@h/s rw,password=secret
20 1 8:1 / / rw - ext4 /dev/sda1 rw
`
	for dir, want := range map[string]string{
		"/my data/a": "cifs at /my data, device 0:50, rw,noatime", "/my data2": "ext4 at /, device 8:1, rw",
	} {
		if got := mountOf(dir, mounts); got != want {
			t.Errorf("%s: %s", dir, got)
		}
	}
}

func TestUnknownSettingsAreHidden(t *testing.T) {
	got := fmt.Sprint(shareable(map[string]string{"cleanup.policy": "compact", "new": "secret", "rate": "7"}))
	if got != "map[cleanup.policy:compact new:(hidden) rate:7]" {
		t.Error(got)
	}
}

// A service has its limits below the root group, and each controller of version 1 has its own tree.
func TestCgroupLimitsOfAService(t *testing.T) {
	files := map[string]string{
		"/proc/self/cgroup":                            "3:cpu,cpuacct:/old\n0::/a.slice/b.service\n",
		"/sys/fs/cgroup/cpu/old/cpu.stat":              "nr_throttled 7",
		"/sys/fs/cgroup/a.slice/memory.max":            "2000",
		"/sys/fs/cgroup/a.slice/b.service/memory.high": "1000",
		"/sys/fs/cgroup/other.slice/memory.max":        "5",
	}
	got := cgroupLimits(func(name string) ([]byte, error) {
		if text, ok := files[name]; ok {
			return []byte(text), nil
		}
		return nil, fs.ErrNotExist
	})

	const want = `== /sys/fs/cgroup/cpu/old/cpu.stat
nr_throttled 7
== /sys/fs/cgroup/a.slice/memory.max
2000
== /sys/fs/cgroup/a.slice/b.service/memory.high
1000
`
	if string(got) != want {
		t.Errorf("%s", got)
	}
}

func TestTheSchedulingSettingIsShared(t *testing.T) {
	const name = "client.scheduling.enable"
	if got := shareable(map[string]string{name: "false"})[name]; got != "false" {
		t.Errorf("a bundle has %q", got)
	}
}
