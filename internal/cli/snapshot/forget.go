package snapshot

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const forgetLong = "Remove the past of a topic from the object store at once.\n\n" +
	"Of a deleted topic, everything goes. Of an existing one, the present records stay, and they are uploaded again. " +
	"Its earlier states cannot be restored any more. An id in place of the name chooses one of several topics. At a " +
	"terminal the command asks first. It names the folders of other clusters that still have the topic, such as " +
	"those of a restore, and removes nothing there. `chronik backup forget` reaches those, too."

func newForget() *cobra.Command {
	var b connect.Bootstrap
	var out ui.Result
	var dry bool
	consent := ui.Consent{Verb: "removed"}
	var limit time.Duration
	c := &cobra.Command{
		Use: "forget TOPIC", Short: "remove the past of a topic from the object store", Long: forgetLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			t, err := Forget(c.Context(), &b, adminapi.ForgetTopic{Topic: args[0], DryRun: true}, limit)
			if err != nil {
				return err
			}
			if dry {
				return out.Print(c.OutOrStdout(), t, "would remove %s", PastOf(t))
			}
			if err := consent.Get(c, "remove "+PastOf(t)); err != nil {
				return err
			}
			if t, err = Forget(c.Context(), &b, adminapi.ForgetTopic{Topic: t.TopicID}, limit); err != nil {
				return err
			}
			return out.Print(c.OutOrStdout(), t, "removed the past of %s: %d bytes%s", t.Describe(), t.FreedBytes,
				ui.Lines(elsewhereText(t)))
		},
	}
	b.Register(c)
	out.Register(c)
	consent.Register(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "make all checks, and remove nothing")
	ui.DurationVar(c.Flags(), &limit, "timeout", time.Hour, "how long to wait")
	return c
}

// PastOf describes what Forget removes. After a dry run the text has the amount.
func PastOf(t api.Forgotten) string {
	text := "the past of " + t.Describe()
	if t.StoredBytes > 0 {
		text += ui.Either(t.Deleted, ", ", ", up to ") + ui.Size(t.StoredBytes)
	}
	return text
}

// elsewhereText returns lines about the records of the topic in the folders of other clusters.
func elsewhereText(t api.Forgotten) (text string) {
	for _, id := range t.OtherClusters {
		text += fmt.Sprintf("\nNOT removed: the folder %s of the object store has the topic, too. If that cluster "+
			"runs, use this command there. Otherwise use 'chronik backup forget'.", id)
	}
	if t.SearchError != "" {
		text += "\nthe folders of other clusters may have the topic, too: " + t.SearchError
	}
	return text
}

// Forget sends the request to a node that uses the object store.
func Forget(
	ctx context.Context, b *connect.Bootstrap, req adminapi.ForgetTopic, limit time.Duration,
) (t api.Forgotten, _ error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cl, err := b.Cluster(ctx)
	if err != nil {
		return t, err
	}
	return connect.Ask(ctx, askStores(ctx, cl)[0].node, req)
}
