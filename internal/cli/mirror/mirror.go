// Package mirror has the commands that copy another cluster and take it over.
package mirror

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const long = "Copy the topics of a running Kafka or Chronik cluster with the same offsets, and take them " +
	"over.\n\n" +
	"A mirror is a named connection to that cluster, the source. Consumers can move at any time. `promote` moves the " +
	"producers of a topic without a loss, and `failover` does so if the source is lost. `revert` gives a " +
	"topic back. " +
	"docs/migrate/from-kafka.md has the steps."

// Command returns 'chronik mirror' with the commands below it.
func Command() *cobra.Command {
	var b connect.Bootstrap
	c := &cobra.Command{
		Use: "mirror", Short: "copy another cluster, and take it over", Long: long, Args: cobra.NoArgs,
	}
	b.Register(c)
	c.AddCommand(
		newCreate(&b), newStatus(&b), newVerify(&b), newPromote(&b), newRevert(&b), newFailover(&b),
		newForward(&b), newPause(&b), newResume(&b), newRecopy(&b), newAlter(&b),
		newDelete(&b), newCheck(&b),
	)
	return c
}

// Mirror sends the requests about one mirror.
type Mirror struct {
	cl   *api.Cluster
	name string
	// warned has the warnings that the command has printed.
	warned []string
}

// Open finds the nodes of the cluster, for requests about the named mirror.
func Open(ctx context.Context, b *connect.Bootstrap, name string) (*Mirror, error) {
	cl, err := b.Cluster(ctx)
	return &Mirror{cl: cl, name: name}, err
}

// mirrorTimeout limits a request. That of a new mirror reads from every topic of the source.
const mirrorTimeout = 10 * time.Minute

// ask sends a request to the node that has answered first, or to another one if that one is away.
func ask[A any](ctx context.Context, m *Mirror, req adminapi.Request[A]) (A, error) {
	timeout := mirrorTimeout
	if adminapi.OperationOf(req).Method == http.MethodGet {
		timeout = connect.ConnectTimeout
	}
	return connect.AskOneNode(ctx, m.cl, req, timeout)
}

// status returns the mirror with the named topics, or with all.
func (m *Mirror) status(ctx context.Context, topics []string, details bool) (status api.Mirror, err error) {
	req := adminapi.GetMirror{Mirror: m.name, Details: details}
	if len(topics) == 1 {
		req.Topics = topics
	}
	status, err = ask(ctx, m, req)
	status.Topics = slices.DeleteFunc(status.Topics, func(t api.MirrorTopic) bool {
		return len(topics) > 0 && !slices.Contains(topics, t.Topic)
	})
	return status, err
}

// topicsAction is a command that changes topics of a mirror.
type topicsAction struct {
	b   *connect.Bootstrap
	all bool
	out ui.Result
	// unchanged has the topics that were in the wanted state before the request.
	unchanged []string
}

// command returns the command. run gets the topics that its arguments choose.
func (a *topicsAction) command(
	use, short, long string, run func(*cobra.Command, *Mirror, adminapi.MirrorTopics) error,
) *cobra.Command {
	c := &cobra.Command{
		Use: use + " MIRROR [TOPIC...]", Short: short, Long: long, Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if a.all == (len(args) > 1) {
				return ui.Usagef("want either the names of topics or --all")
			}
			m, err := Open(c.Context(), a.b, args[0])
			if err != nil {
				return err
			}
			return run(c, m, adminapi.MirrorTopics{Mirror: m.name, Topics: args[1:], All: a.all})
		},
	}
	c.Flags().BoolVar(&a.all, "all", false, "all topics of the mirror for which this is possible")
	a.out.Register(c)
	return c
}

// send sends a change that has had its effect when the node answers, and prints its topics.
func (a *topicsAction) send(c *cobra.Command, m *Mirror, req change, done string) error {
	changed, err := ask(c.Context(), m, req)
	if err != nil {
		return err
	}
	m.warn(c.ErrOrStderr(), changed.Warnings)
	return a.print(c, done, changed)
}

func (a *topicsAction) print(c *cobra.Command, done string, changed api.MirrorChanged) error {
	result := struct {
		api.MirrorChanged
		Unchanged []string `json:"unchanged,omitempty"`
	}{changed, a.unchanged}
	return a.out.Print(c.OutOrStdout(), result, "%s", a.summary(done, changed.Topics))
}

// printTopics prints the result of a change that the command has waited for.
func (a *topicsAction) printTopics(c *cobra.Command, topics []api.MirrorTopic, text string) error {
	result := struct {
		Topics    []api.MirrorTopic `json:"topics"`
		Unchanged []string          `json:"unchanged,omitempty"`
	}{topics, a.unchanged}
	return a.out.Print(c.OutOrStdout(), result, "%s", text)
}

// changed returns the topics that were not in the wanted state before.
func (a *topicsAction) changed(topics []string) []string {
	isUnchanged := func(topic string) bool { return slices.Contains(a.unchanged, topic) }
	return slices.DeleteFunc(slices.Clone(topics), isUnchanged)
}

// summary names the topics that have changed, and then the others.
func (a *topicsAction) summary(done string, topics []string) string {
	topics = a.changed(topics)
	return done + " " + ui.Counted(len(topics), "topic") + ui.Either(len(topics) > 0, ": "+ui.SomeOf(topics), "") +
		ui.Either(len(a.unchanged) > 0, "; already in this state: "+ui.SomeOf(a.unchanged), "")
}

func newPause(b *connect.Bootstrap) *cobra.Command {
	a := &topicsAction{b: b}
	return a.command("pause", "stop copying topics for a while",
		"Stop copying topics until `chronik mirror resume`. Consumers read the records that are here.\n\n"+
			"A compacted topic may not resume after a pause that is longer than its delete.retention.ms.",
		func(c *cobra.Command, m *Mirror, chosen adminapi.MirrorTopics) error {
			a.unchanged = m.topicsIn(c.Context(), chosen, api.MirrorStatePaused)
			return a.send(c, m, adminapi.PauseMirror{MirrorTopics: chosen}, "paused")
		})
}

func newResume(b *connect.Bootstrap) *cobra.Command {
	a := &topicsAction{b: b}
	var acceptLoss bool
	c := a.command("resume", "resume paused or stopped topics, or cancel a promotion or a revert",
		"Resume copying paused and stopped topics. A topic stops again if the cause is still there. A topic that is "+
			"too old resumes only with its name and `--accept-loss`: then keys that the source has deleted may stay "+
			"here.\n\n"+
			"The command also cancels a promotion or a revert that still waits. If late records have stopped a "+
			"rollback copy, it resumes in the same way. Then only the source has these records. "+
			"The exit code is 1 if a rollback copy stays stopped.",
		func(c *cobra.Command, m *Mirror, chosen adminapi.MirrorTopics) error {
			a.unchanged = m.topicsIn(c.Context(), chosen, api.MirrorStateCopying, api.MirrorStateMirroring)
			changed, err := ask(c.Context(), m, adminapi.ResumeMirror{MirrorTopics: chosen, AcceptLoss: acceptLoss})
			if err != nil {
				return err
			}
			m.warn(c.ErrOrStderr(), changed.Warnings)
			stopped, err := m.stoppedRollbacks(c.Context(), changed)
			if len(stopped) > 0 {
				err = hint.With(fmt.Errorf("the rollback copy stays stopped for %s", ui.SomeOf(stopped)),
					"'chronik mirror status "+m.name+"' shows how to continue; only the name of a topic with "+
						"--accept-loss accepts its late records")
			}
			changed.Topics = slices.DeleteFunc(changed.Topics, func(topic string) bool {
				return slices.Contains(stopped, topic)
			})
			return cmp.Or(a.print(c, "resumed", changed), err)
		})
	c.Flags().BoolVar(&acceptLoss, "accept-loss", false,
		"resume the named topics although they may lack tombstones or late records")
	return c
}

// resumeWait is the time within which a rollback that has stopped tries the source again.
const resumeWait = 7 * time.Second

// stoppedRollbacks returns the topics whose rollback does not go on after a resume.
func (m *Mirror) stoppedRollbacks(ctx context.Context, resumed api.MirrorChanged) ([]string, error) {
	if len(resumed.Warnings) == 0 { // the node warns of each one
		return nil, nil
	}
	for until := time.Now().Add(resumeWait); ; {
		status, err := m.status(ctx, resumed.Topics, false)
		var stopped []string
		for i := range status.Topics {
			if t := &status.Topics[i]; t.RollbackCopy != nil && t.RollbackCopy.Reason != "" {
				stopped = append(stopped, t.Topic)
			}
		}
		if len(stopped) == 0 || time.Now().After(until) || !task.Sleep(ctx, cutoverPoll) {
			return stopped, err
		}
	}
}

func newRecopy(b *connect.Bootstrap) *cobra.Command {
	a := &topicsAction{b: b}
	var consent ui.Consent
	var dry bool
	c := a.command("recopy", "delete mirrored topics here, and copy them again",
		"Delete the records of topics here, and copy them from the source again. `--all` means all stopped topics. "+
			"A topic that was reverted becomes a mirrored one again.\n\n"+
			"Records that only this cluster has are lost. The command refuses while groups read the topics, because "+
			"a running consumer would skip records. At a terminal it asks first.",
		func(c *cobra.Command, m *Mirror, chosen adminapi.MirrorTopics) error {
			question := func(topics []string) string {
				return "delete the mirrored records of " +
					ui.Either(len(topics) > 0, ui.SomeOf(topics), "all stopped topics") +
					" (" + b.RecordsOf(c, topics...) + ")"
			}
			if dry {
				would, err := m.dryRun(c.Context(), recopy, chosen)
				if err != nil {
					return err
				}
				m.warn(c.ErrOrStderr(), would.Warnings)
				return a.out.Print(c.OutOrStdout(), would, "would %s", question(would.Topics))
			}
			if err := m.confirm(c, &consent, recopy, chosen, question); err != nil {
				return err
			}
			return a.send(c, m, recopy.request(chosen, false), "copying again")
		})
	consent.Register(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "change nothing, and show the topics and the warnings")
	return c
}

func newDelete(b *connect.Bootstrap) *cobra.Command {
	var out ui.Result
	var consent ui.Consent
	var acceptLoss bool
	c := &cobra.Command{
		Use: "delete MIRROR", Short: "delete a mirror; its topics stay", Args: cobra.ExactArgs(1),
		Long: "Delete a mirror. Its topics stay, with the records that they have. Those that were not promoted take " +
			"writes from now on, as after `chronik mirror failover`. At a terminal the command asks first.\n\n" +
			"It refuses while groups read such topics here, while writes are forwarded, and while groups in the " +
			"source read a rollback copy or lack their offsets here.",
		RunE: func(c *cobra.Command, args []string) error {
			m, err := Open(c.Context(), b, args[0])
			if err != nil {
				return err
			}
			question := func([]string) string { return "delete mirror " + m.name }
			action, chosen := deletion(acceptLoss), adminapi.MirrorTopics{Mirror: m.name}
			if err := m.confirm(c, &consent, action, chosen, question); err != nil {
				return err
			}
			changed, err := ask(c.Context(), m, action.request(chosen, false))
			if err != nil {
				return err
			}
			m.warn(c.ErrOrStderr(), changed.Warnings)
			if len(changed.Topics) > 0 {
				ui.Warn(c.ErrOrStderr(), "these topics were not promoted, and are ordinary ones now: "+
					ui.SomeOf(changed.Topics)+"; 'chronik topic delete' removes them")
			}
			return out.Print(c.OutOrStdout(), changed, "deleted mirror %s", m.name)
		},
	}
	c.Flags().BoolVar(&acceptLoss, "accept-loss", false, "go on although clients still get records through the mirror")
	consent.Register(c)
	out.Register(c)
	return c
}

const forwardLong = "Let producers write to this cluster before their topic is promoted.\n\n" +
	"The leader sends each batch to the source, and responds when it is mirrored. So producers can move gradually. " +
	"Transactions are not forwarded. The mirror's user needs the permission to write in the source: " +
	"if it may write to no topic there, forwarding stays off."

func newForward(b *connect.Bootstrap) *cobra.Command {
	var out ui.Result
	c := &cobra.Command{
		Use: "forward MIRROR on|off", Short: "send the writes of producers to the source", Long: forwardLong,
		Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			if args[1] != "on" && args[1] != "off" {
				return ui.Usagef("%q: want on or off", args[1])
			}
			req := adminapi.AlterMirror{Mirror: args[0]}
			req.Forward = new(args[1] == "on")
			return alterMirror(c, b, &out, req, "forwarding of mirror "+args[0]+" is "+args[1])
		},
	}
	out.Register(c)
	return c
}

func newAlter(b *connect.Bootstrap) *cobra.Command {
	var f mirrorFlags
	var out ui.Result
	c := &cobra.Command{
		Use: "alter MIRROR", Short: "change the settings of a mirror", Args: cobra.ExactArgs(1),
		Long: "Change the settings of a mirror. A list replaces the one before, and '' empties it.\n\n" +
			"Every node checks new addresses first. The patterns select new topics only: a topic that is copied " +
			"already continues.",
		RunE: func(c *cobra.Command, args []string) error {
			from, settings, err := f.settings(c)
			if err != nil {
				return err
			}
			if from == nil && reflect.ValueOf(settings).IsZero() {
				return ui.Usagef("no setting is given")
			}
			req := adminapi.AlterMirror{Mirror: args[0], From: from, MirrorSettings: settings}
			return alterMirror(c, b, &out, req, "changed mirror "+args[0])
		},
	}
	f.register(c)
	out.Register(c)
	return c
}

func alterMirror(c *cobra.Command, b *connect.Bootstrap, out *ui.Result, req adminapi.AlterMirror, done string) error {
	m, err := Open(c.Context(), b, req.Mirror)
	if err != nil {
		return err
	}
	if req.Forward == nil && m.hasSettings(c.Context(), &req) { // the text about forwarding names the state
		done = "nothing to alter: mirror " + m.name + " already has these settings"
	}
	plan, err := ask(c.Context(), m, req)
	if err != nil {
		return err
	}
	ui.Warn(c.ErrOrStderr(), plan.Warnings...)
	if plan.Done {
		fmt.Fprint(c.ErrOrStderr(), grantsText(plan.Grants))
	} else {
		done = attemptsText(&plan) + grantsText(plan.Grants)
	}
	return cmp.Or(out.Print(c.OutOrStdout(), plan, "%s", done), planError(&plan))
}

// mirrorFlags are the settings of a mirror.
type mirrorFlags struct {
	rate string
	wait time.Duration
}

func (f *mirrorFlags) register(c *cobra.Command) {
	c.Flags().StringArray("from", nil, "addresses of brokers of the source, host:port,host:port")
	c.Flags().StringArray("topics", nil,
		"patterns of the topics to copy, such as 'orders,logs-*'; a new mirror has '*'")
	c.Flags().StringArray("exclude", nil, "patterns of topics to leave out")
	c.Flags().StringArray("groups", nil, "patterns of the consumer groups whose offsets follow; a new mirror has '*'")
	c.Flags().StringArray("resolve", nil,
		"NAME=HOST: the nodes connect to HOST for a broker of the source with this host name")
	c.Flags().StringVar(&f.rate, "max-rate", "100MB",
		"bytes a second for topics that are copied for the first time, all nodes together; 0: no limit")
	ui.DurationVar(c.Flags(), &f.wait, "group-wait", 5*time.Minute,
		"how long consumers that join here wait while their consumer group has members in the source")
}

// settings returns the addresses of the source and the other settings, as far as the command line has them.
func (f *mirrorFlags) settings(c *cobra.Command) (from []string, set adminapi.MirrorSettings, _ error) {
	list := func(flag string) []string {
		if !c.Flags().Changed(flag) {
			return nil
		}
		values, _ := c.Flags().GetStringArray(flag)               // register has defined it
		return append(config.List(strings.Join(values, ",")), "") // so the request also has an empty list
	}
	set = adminapi.MirrorSettings{
		Topics: list("topics"), Exclude: list("exclude"), Groups: list("groups"), Resolve: list("resolve"),
	}
	if c.Flags().Changed("max-rate") {
		rate, err := config.ParseSize(strings.TrimSuffix(strings.TrimSpace(f.rate), "/s"))
		if err != nil {
			return nil, set, ui.Usagef("--max-rate: %w", err)
		}
		set.MaxRate = new(int64(rate))
	}
	if c.Flags().Changed("group-wait") {
		set.GroupWaitSeconds = new(wholeSeconds(f.wait))
	}
	return list("from"), set, nil
}

// wholeSeconds rounds a duration up.
func wholeSeconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }
