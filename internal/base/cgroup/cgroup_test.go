package cgroup

import (
	"io/fs"
	"slices"
	"testing"
	"testing/fstest"
)

func TestDirs(t *testing.T) {
	for _, tc := range []struct {
		name, controller, own string
		want                  []string // below /sys/fs/cgroup
	}{
		{"a container", "memory", "0::/\n", []string{"", "/memory"}},
		{
			"a service has the limits of its parents", "cpu", "0::/a.slice/b.service\n",
			[]string{"", "/a.slice", "/a.slice/b.service", "/cpu", "/cpu/a.slice", "/cpu/a.slice/b.service"},
		},
		{
			"version 1 has a line for each hierarchy", "cpu",
			"4:memory:/m\n3:cpuset:/s\n2:cpuacct,cpu:/c\n1:name=systemd:/d\n",
			[]string{"", "/c", "/cpu", "/cpu/c"},
		},
		{"a name with a colon", "cpu", "0::/a:b", []string{"", "/a:b", "/cpu", "/cpu/a:b"}},
		{"a group outside of the namespace", "cpu", "0::/../..\n", []string{"", "/cpu"}},
		{"malformed lines", "cpu", "\nnonsense\n0:/a\n", []string{"", "/cpu"}},
	} {
		files := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tc.own)}}
		got := Dirs(func(name string) ([]byte, error) { return files.ReadFile(name[1:]) }, tc.controller)

		var want []string
		for _, dir := range tc.want {
			want = append(want, "/sys/fs/cgroup"+dir)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", tc.name, got, want)
		}
	}
}

func TestTheRootCountsIfTheOwnGroupIsUnknown(t *testing.T) {
	got := Dirs(func(string) ([]byte, error) { return nil, fs.ErrPermission }, "memory")
	if want := []string{"/sys/fs/cgroup", "/sys/fs/cgroup/memory"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
