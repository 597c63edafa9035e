package identity

import (
	"errors"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func TestCheckCopiedLog(t *testing.T) {
	disk := vfs.NewCrashableMem()
	testkit.NoErr(t, disk.MkdirAll("/log", 0o700))
	data := testkit.Must(OpenDataDir(disk, "/data", "/log", 1))
	testkit.NoErr(t, errors.Join(data.Join("original"), data.Close()))
	hold := testkit.Must(Hold(disk, "/data"))
	defer func() { testkit.NoErr(t, hold.Close()) }()

	for setting, passes := range map[string]bool{"": false, "/other": false, "/log/": true} {
		if err := hold.CheckCopiedLog(setting); (err == nil) != passes {
			t.Errorf("raftlog.dir %q: %v", setting, err)
		}
	}
	testkit.NoErr(t, disk.MkdirAll("/data/raftlog", 0o700))
	testkit.NoErr(t, hold.CheckCopiedLog(""))
}
