package node

import (
	"bufio"
	"cmp"
	"io"

	"github.com/spf13/cobra"

	"chronik/internal/base/vfs"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftlog"
	"chronik/internal/storage/segment"
)

// Debug returns the command 'chronik debug'.
func Debug() *cobra.Command {
	c := &cobra.Command{
		Use: "debug", Short: "pack a bug report, change the log level, or print a data file", Args: cobra.NoArgs,
	}
	dump := func(name, short string, f func(vfs.FS, string, io.Writer) error) *cobra.Command {
		return &cobra.Command{
			Use: name + " FILE", Short: short, Args: cobra.ExactArgs(1),
			RunE: func(c *cobra.Command, args []string) error {
				w := bufio.NewWriter(c.OutOrStdout())
				return cmp.Or(f(vfs.Default, args[0], w), w.Flush())
			},
		}
	}
	c.AddCommand(
		dump("raftlog", "print the frames of a raftlog file", raftlog.Dump),
		dump("segment", "print the batches of a segment file", segment.Dump),
		dump("snapshot", "print the header and the file list of a checkpoint, or a manifest of the object store",
			dumpSnapshot),
	)
	return c
}

func dumpSnapshot(fs vfs.FS, name string, w io.Writer) error {
	is, err := layout.IsManifest(fs, name)
	if err != nil {
		return err
	}
	if is {
		return layout.Dump(fs, name, w)
	}
	return checkpoint.Dump(fs, name, w)
}
