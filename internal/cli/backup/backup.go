// Package backup has the commands for the backups in the object store. Their output uses five words: backup, restore,
// recovery point, tiered and clone. It names topics rather than Raft groups, and shows local times.
package backup

import (
	"regexp"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cli/topic"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
)

// Command returns 'chronik backup' with the commands below it.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "backup", Short: "check, list, rehearse and restore backups", Args: cobra.NoArgs}
	c.AddCommand(newStatus(), newList(), newNow(), newVerify(), withClusterForm(newRestore()), newDrill(), newForget())
	for _, sub := range c.Commands() {
		withLocalTimes(sub)
		topic.AcceptIDs(sub)
	}
	return c
}

// readsStore is the sentence in the help of a command that reads the object store itself.
const readsStore = "The command reads the object store directly, so this machine needs its directory or its " +
	"credentials. With --from, it needs no cluster."

// theRest is the name of the row for all that belongs to no topic.
const theRest = "(settings and groups)"

func isInternal(name string) bool {
	return name == "" || name == metadata.MetaTopic || name == metadata.OffsetsTopic || name == metadata.TxnTopic
}

// withLocalTimes changes the times in the errors of c. The nodes write them in UTC, because they do not know the zone
// of the operator. Their errors are released texts without fields, so the times must be found in the text. Nothing is
// decided by them, and a time that is missed stays correct.
func withLocalTimes(c *cobra.Command) {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		err := run(c, args)
		if err == nil {
			return nil
		}
		return hint.With(api.Errorf(err, "%s", localTimes(err.Error())), localTimes(hint.Of(err)))
	}
}

// utcTime matches a time with the character before it. Times in quotes are the operator's input, and stay.
var utcTime = regexp.MustCompile(`[ (]\d{4}-\d\d-\d\dT[\d:.]+Z`)

func localTimes(text string) string {
	return utcTime.ReplaceAllStringFunc(text, func(found string) string {
		t, err := time.Parse(time.RFC3339, found[1:])
		if err != nil {
			return found
		}
		return found[:1] + layout.LocalText(t)
	})
}
