package operator

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/objstore/restore"
)

const (
	// Nodes is the number of nodes. They are numbered from 1, and run at the beginning.
	Nodes = 3
	// Spare is a further node, which joins for a while.
	Spare = Nodes + 1
)

// Machines are the processes and the disks of the nodes. Calls for different nodes may come at the same time.
type Machines interface {
	// Start starts a node, and need not wait until it is ready.
	Start(node int)
	// Stop ends a node cleanly.
	Stop(node int)
	// Kill ends a node at once. It may have ended already.
	Kill(node int)
	// Wipe empties the disk of a node that does not run.
	Wipe(node int)
	// Disk returns the data directory of a node, for a fault that corrupts it.
	Disk(node int) (fs vfs.FS, dir string)
}

// Commands are those of chronik. An error stands for an exit code other than 0.
type Commands interface {
	// Health is 'health'.
	Health(ctx context.Context) (api.Health, error)
	// Verify is 'verify'.
	Verify(ctx context.Context) error
	// BackupNow is 'backup now'. The topic is empty for the whole cluster.
	BackupNow(ctx context.Context, topic string) error
	// VerifyBackup is 'backup verify'.
	VerifyBackup(ctx context.Context) error
	// Drill is 'backup drill'.
	Drill(ctx context.Context) error
	// Restore is 'backup restore' of a cluster, into the data directory of a node.
	Restore(ctx context.Context, cluster string, node int) (*restore.Report, error)
	// Recover is 'cluster recover'.
	Recover(ctx context.Context, node int) (*restore.Report, error)
	// Release is 'cluster resume-retention'.
	Release(ctx context.Context) error
	// DeleteTopic is 'topic delete'.
	DeleteTopic(ctx context.Context, topic string) error
	// RestoreTopic is 'backup restore' of a deleted topic.
	RestoreTopic(ctx context.Context, id string, dryRun bool) (api.Cloned, error)
	// Clone is 'topic clone'.
	Clone(ctx context.Context, topic, as string) error
	// Retry is 'group redrive --all'. It also returns the dead-letter records if it fails for some.
	Retry(ctx context.Context, group string) ([]adminapi.RetriedDeadLetter, error)
	// Dismiss is 'group dismiss'.
	Dismiss(ctx context.Context, group, deadLetter string) error
	// Drain is 'cluster drain'.
	Drain(ctx context.Context, node int, cancel bool) error
	// RemoveNode is 'cluster decommission'.
	RemoveNode(ctx context.Context, node int) error
	// ReadmitNode is 'cluster readmit'.
	ReadmitNode(ctx context.Context, node int) error
}
