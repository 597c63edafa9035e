package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/server/operate"
)

const deleteLong = "Delete topics and their records.\n\n" +
	"All named topics are deleted, or none if a name is wrong. The command prints their sizes. At a terminal it asks " +
	"first.\n\n" +
	"With an object store, the cluster first uploads the last records and the offsets of the groups, for up to 10 " +
	"seconds. `chronik topic restore` brings them back. The command warns if the backup is incomplete, for example " +
	"because a producer was still writing."

func newTopicDelete(b *bootstrap) *cobra.Command {
	var yes bool
	var out result
	c := &cobra.Command{
		Use: "delete TOPIC...", Short: "delete topics and their records", Long: deleteLong, Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			names := slices.Compact(slices.Sorted(slices.Values(args)))
			var topics []operate.Measured
			err := b.operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
				topics, err = cl.MeasureTopics(ctx, names...)
				if err != nil {
					return err
				}
				addRemoteBytes(ctx, b, topics)
				return listDoomed(c.ErrOrStderr(), topics)
			})
			if err != nil {
				return err
			}
			if !yes && isTerminalInput(c.InOrStdin()) {
				if err := confirm(c.Context(), c.InOrStdin(), c.ErrOrStderr()); err != nil {
					return err
				}
			}
			return b.operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				done, err := cl.DeleteTopics(ctx, topics...)
				if err != nil {
					return err
				}
				for _, d := range done {
					if d.Warning != "" {
						warn(c.ErrOrStderr(), []string{"topic " + d.Name + ": " + d.Warning})
					}
				}
				return printDeleted(c.OutOrStdout(), &out, "topic", done)
			})
		},
	}
	out.register(c)
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return c
}

// addRemoteBytes asks for the unknown sizes of remote records. They stay unknown if no admin address answers.
func addRemoteBytes(ctx context.Context, b *bootstrap, topics []operate.Measured) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for _, measured := range topics {
		t := measured.Row
		if t.RemoteBytes >= 0 {
			continue
		}
		if s, err := storageOf(ctx, b, t.Topic); err == nil && len(s.Partitions) == t.Partitions {
			t.RemoteBytes = s.RemoteBytes
		}
	}
}

// listDoomed prints the sizes of topics that will be deleted, with their remote records.
func listDoomed(w io.Writer, topics []operate.Measured) error {
	var rows [][]string
	for _, measured := range topics {
		t := measured.Row
		rows = append(rows, []string{
			t.Topic, fmt.Sprint(t.Partitions), either(t.Records < 0, "unknown", fmt.Sprint(t.Records)),
			either(min(t.SizeBytes, t.RemoteBytes) < 0, "unknown", fmt.Sprint(t.SizeBytes+t.RemoteBytes)),
		})
	}
	return table(w, []string{"TOPIC", "PARTITIONS", "RECORDS", "BYTES"}, rows)
}

// isTerminalInput reports whether a person can answer a question. /dev/null is a device, too.
func isTerminalInput(r io.Reader) bool {
	f, ok := r.(*os.File)
	if !ok {
		return false
	}
	st, err := f.Stat()
	null, err2 := os.Stat(os.DevNull)
	return errors.Join(err, err2) == nil && st.Mode()&os.ModeCharDevice != 0 && !os.SameFile(st, null)
}

// confirm asks whether to delete the listed topics. It returns an error unless the answer is yes.
func confirm(ctx context.Context, r io.Reader, w io.Writer) error {
	return ask(ctx, r, w, "delete them with all records", errNotDeleted)
}

var errNotDeleted = errors.New("nothing was deleted")

// ask asks a question. It returns refused unless the answer is yes.
func ask(ctx context.Context, r io.Reader, w io.Writer, question string, refused error) error {
	fmt.Fprint(w, question+"? yes/no: ")
	answers := make(chan string, 1)
	go func() {
		answer, _ := bufio.NewReader(r).ReadString('\n') // an answer without an end of line counts, too
		answers <- strings.ToLower(strings.TrimSpace(answer))
	}()
	select {
	case a := <-answers:
		if a == "yes" || a == "y" {
			return nil
		}
		return refused
	case <-ctx.Done():
		return ctx.Err()
	}
}

// printDeleted prints the names of the deleted topics or groups, and returns the errors of the others.
func printDeleted(w io.Writer, out *result, kind string, done []operate.Deleted) error {
	list, text := []map[string]string{}, ""
	var errs []error
	for _, d := range done {
		row := map[string]string{kind: d.Name}
		if d.Err != nil {
			row["error"] = operate.Text(d.Err)
			errs = append(errs, d.Err)
		} else {
			text += "deleted " + d.Name + "\n"
		}
		if d.Warning != "" {
			row["warning"] = d.Warning
		}
		list = append(list, row)
	}
	return firstErr(out.print(w, list, "%s", text), operate.JoinErrors(errs))
}
