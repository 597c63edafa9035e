package user

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/mirror/kraft"
)

const userImportLong = "Import the SCRAM users of Apache Kafka, so that they keep their old passwords.\n\n" +
	"PATH is the directory `__cluster_metadata-0` of a KRaft controller, the directory above it, or a copy. " +
	"A single snapshot (`*.checkpoint`) is possible too, but it lacks all later changes. " +
	"Users that exist here are skipped, and no user becomes a superuser."

// imported is the report of an import.
type imported struct {
	Files  []string               `json:"files"`
	AsOf   time.Time              `json:"as_of"`
	Users  []operate.ImportedUser `json:"users"`
	DryRun bool                   `json:"dry_run"`
}

func newImport(b *connect.Bootstrap) *cobra.Command {
	var out ui.Result
	var only, exclude []string
	var overwrite, dryRun bool
	c := &cobra.Command{
		Use: "import PATH", Short: "import users with their passwords from the metadata of Apache Kafka",
		Long: userImportLong, Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			found, err := kraft.Read(args[0])
			if err != nil {
				return err
			}
			if !found.HasLog {
				ui.Warn(c.ErrOrStderr(), "only a snapshot was read, and Kafka may have newer users and passwords: "+
					"the directory __cluster_metadata-0 of a controller has all of them")
			}
			if err := chooseUsers(found, only, exclude); err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				users, err := cl.ImportUsers(ctx, found.Users, overwrite, dryRun)
				if err != nil {
					return err
				}
				return imported{found.Files, found.AsOf.UTC(), users, dryRun}.print(c.OutOrStdout(), &out)
			})
		},
	}
	c.Flags().StringArrayVar(&only, "user", nil, "import only this user; may be repeated")
	c.Flags().StringArrayVar(&exclude, "exclude", nil, "do not import this user; may be repeated")
	c.Flags().BoolVar(&overwrite, "overwrite", false, "replace the passwords of users that exist here")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would happen, and change nothing")
	out.Register(c)
	return c
}

// chooseUsers removes the users that are not wanted.
func chooseUsers(found *kraft.Credentials, only, exclude []string) error {
	if len(found.Users) == 0 {
		return hint.With(fmt.Errorf("there is no SCRAM user in %s", ui.SomeOf(found.Files)),
			"Kafka's metadata has no users of PLAIN, Kerberos, OAuth or certificates")
	}
	for _, name := range slices.Concat(only, exclude) {
		if found.Users[name] == nil {
			return hint.With(fmt.Errorf("the metadata has no SCRAM user %q", name), "--dry-run alone lists the users")
		}
	}
	for name := range found.Users {
		if (len(only) > 0 && !slices.Contains(only, name)) || slices.Contains(exclude, name) {
			delete(found.Users, name)
		}
	}
	return nil
}

// print returns an error if a user has failed.
func (r imported) print(w io.Writer, out *ui.Result) error {
	var rows [][]string
	count := map[string]int{}
	for _, u := range r.Users {
		count[u.Result]++
		note := ui.Either(u.Result == operate.UserSkipped, "it exists here; --overwrite replaces its password", u.Error)
		rows = append(rows, []string{u.User, strings.Join(u.Mechanisms, ","), u.Result, ui.OrDash(note)})
	}
	var table strings.Builder
	_ = ui.Table(&table, []string{"USER", "PASSWORD FOR", "RESULT", "NOTE"}, rows) // a Builder never fails
	err := out.Print(w, r, "Kafka's users as of %s:\n%s%s%d created, %d overwritten, %d skipped",
		r.AsOf.Format(time.RFC3339), ui.Lines(table.String()),
		ui.Either(r.DryRun, "dry run, nothing is changed: ", ""),
		count[operate.UserCreated], count[operate.UserOverwritten], count[operate.UserSkipped])
	if n := count[operate.UserFailed]; n > 0 && err == nil {
		return fmt.Errorf("%s cannot be imported", ui.Counted(n, "user"))
	}
	return err
}
