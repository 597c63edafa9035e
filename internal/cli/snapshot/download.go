package snapshot

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/layout"
)

func newDownload() *cobra.Command {
	var s StoreFlags
	var index uint64
	var to string
	var out ui.Result
	c := &cobra.Command{
		Use: "download GROUP", Short: "download a backup from the object store into a new directory",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if to == "" {
				return ui.Usagef("--to names the directory to make")
			}
			cl, err := s.Open(c.Context())
			if err != nil {
				return err
			}
			g, err := groupNamed(c.Context(), cl, args[0])
			if err != nil {
				return err
			}
			dir, err := filepath.Abs(to)
			if err != nil {
				return err
			}
			m, err := downloadBackup(c, cl, g, index, dir)
			if errors.Is(err, layout.ErrExists) {
				return hint.With(err, "--to needs a directory that does not exist yet")
			}
			if err != nil {
				return err
			}
			value := map[string]any{
				"group": m.Name, "index": m.Index, "bytes": m.Bytes(), "files": len(m.Files), "dir": dir,
			}
			return out.Print(c.OutOrStdout(), value, "%s at index %d: %d bytes in %s in %s", m.Name, m.Index,
				m.Bytes(), ui.Counted(len(m.Files), "file"), dir)
		},
	}
	s.Register(c)
	c.Flags().Uint64Var(&index, "index", 0, "the backup at this index; default: the newest complete one")
	out.Register(c)
	c.Flags().StringVar(&to, "to", "", "the directory to create")
	return c
}

func downloadBackup(
	c *cobra.Command, cl *layout.Cluster, g ident.RaftGroupID, index uint64, dir string,
) (*layout.Manifest, error) {
	ctx := c.Context()
	if index == 0 {
		return cl.DownloadNewest(ctx, g, vfs.Default, dir, func(r layout.Ref, err error) {
			fmt.Fprintf(c.ErrOrStderr(), "chronik: the backup at index %d is corrupt, trying the one before it: %v\n",
				r.Index, err)
		})
	}
	refs, err := snapshotsOf(ctx, cl, g, index)
	if err != nil {
		return nil, err
	}
	m, err := cl.Manifest(ctx, refs[0])
	if err != nil {
		return nil, err
	}
	return m, cl.Download(ctx, m, vfs.Default, dir)
}
