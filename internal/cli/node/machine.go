package node

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"chronik/internal/base/config"
	"chronik/internal/base/vfs"
)

// thisMachine returns the resources that a node with this configuration finds here.
func thisMachine(cfg *config.Config) config.Machine {
	return config.Machine{
		Memory:   usableMemory(int64(memoryLimit(os.ReadFile)), userLimit),
		Cores:    runtime.GOMAXPROCS(0),
		DataDisk: diskSize(cfg.Node.DataDir),
		LogDisk:  diskSize(cmp.Or(cfg.Raftlog.Dir, cfg.Node.DataDir)),
	}
}

// diskSize returns the size of the file system in which a directory is or will be created, or 0 if it is unknown.
func diskSize(dir string) int64 {
	u, err := vfs.Default.GetDiskUsage(dir)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		return diskSize(parent)
	}
	if err != nil {
		return 0
	}
	return int64(u.TotalBytes)
}
