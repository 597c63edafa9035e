// Command chronik is a Kafka-compatible streaming broker, with commands to run a local cluster and to administer
// clusters. Most commands have a file of their own.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/hint"
	"chronik/internal/server/operate"
)

// usageError means a wrong command line. The exit code is 2.
type usageError struct{ err error }

func (u *usageError) Error() string { return u.err.Error() }
func (u *usageError) Unwrap() error { return u.err }

func usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// errInterrupted means that the user stopped a command before it was done.
var errInterrupted = errors.New("interrupted")

func main() {
	// a write to a closed pipe returns an error instead, so that a consumer can leave its group
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends the process immediately
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// output remembers the first failed write, because most callers ignore it.
type output struct {
	w   io.Writer
	err error
}

func (o *output) Write(b []byte) (int, error) {
	if o.err != nil {
		return 0, o.err
	}
	n, err := o.w.Write(b)
	if err != nil {
		o.err = fmt.Errorf("standard output: %w", err)
	}
	return n, o.err
}

// run executes one command line and returns its exit code: 0, 1, or 2 for wrong usage.
func run(ctx context.Context, args []string, in io.Reader, w, errw io.Writer) int {
	root, out := newRoot(), &output{w: w}
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errw)
	c, err := root.ExecuteContextC(ctx)
	gone := errors.Is(out.err, syscall.EPIPE) // the reader of a pipe has closed it, which is not an error
	switch {
	case gone && (err == nil || errors.Is(err, syscall.EPIPE)):
		return 0
	case out.err != nil && !gone:
		err = out.err
	case err != nil && ctx.Err() != nil && isCanceled(err):
		err = errInterrupted
	}
	if err == nil {
		return 0
	}
	usage := (*usageError)(nil)
	wrong := errors.As(err, &usage)
	advice := hintOf(err)
	if advice == "" {
		_, advice = refusal(clientFileOf(c.Context()), err)
	}
	if network := (*net.OpError)(nil); advice == "" && errors.As(err, &network) && c.Flag("bootstrap") != nil {
		advice = "'chronik status' shows the nodes"
	}
	if advice == "" && wrong {
		advice = fmt.Sprintf("see '%s --help'", c.CommandPath())
	}
	fmt.Fprintf(errw, "chronik: error: %s\n", operate.Text(err))
	if advice != "" {
		fmt.Fprintf(errw, "chronik: hint: %s\n", advice)
	}
	if wrong {
		return 2
	}
	return 1
}

// deniedHint is the advice on missing rights. Kafka's errors do not name the operation.
const deniedHint = "an administrator sees the missing right with 'chronik acl denied', and gives it with 'chronik " +
	"acl add'"

// hints is the advice on errors from brokers.
var hints = []struct {
	err  error
	hint string
}{
	{kerr.UnknownTopicOrPartition, "'chronik topic list' shows the topics, 'chronik topic create' creates one"},
	{kerr.TopicAlreadyExists, "with --if-not-exists this is not an error"},
	{kerr.InvalidTopicException, "a name has at most 249 letters, digits, '.', '_' and '-'"},
	{kerr.InvalidConfig, "'chronik topic describe TOPIC -o wide' shows the settings a topic has"},
	{kerr.InvalidReplicationFactor, "'chronik status' shows the nodes"},
	{kerr.InvalidRecord, "a topic with cleanup.policy=compact needs a key in every record: see --key-separator"},
	{
		kerr.InvalidTimestamp, "the topic's settings message.timestamp.before.max.ms and " +
			"message.timestamp.after.max.ms limit the times of records",
	},
	{kerr.MessageTooLarge, "'chronik topic alter TOPIC --config max.message.bytes=N' allows more"},
	{kerr.GroupIDNotFound, "'chronik group list' shows the groups"},
	{kerr.TransactionalIDNotFound, "'chronik txn list --all' shows the transactional ids"},
	{kerr.NonEmptyGroup, "stop the group's consumers first; 'chronik group describe' shows them"},
	{kerr.UnknownMemberID, "stop the group's consumers first; 'chronik group describe' shows them"},
	{kerr.NotEnoughReplicas, "'chronik status' shows which nodes are missing"},
	{kerr.NotEnoughReplicasAfterAppend, "'chronik status' shows which nodes are missing"},
	{kerr.KafkaStorageError, "a node's disk is full or failing: see its log and GET /readyz"},
	{kerr.LeaderNotAvailable, "does a majority of the nodes run? 'chronik status' shows them"},
	{kerr.CoordinatorNotAvailable, "'chronik status' shows which part of __consumer_offsets has no leader"},
	{kerr.SaslAuthenticationFailed, "'chronik user password' sets a new password"},
	{kerr.TopicAuthorizationFailed, deniedHint},
	{kerr.GroupAuthorizationFailed, deniedHint},
	{kerr.TransactionalIDAuthorizationFailed, deniedHint},
	{kerr.ClusterAuthorizationFailed, deniedHint},
	{
		kerr.SecurityDisabled,
		"only superusers may do this until the ACL mode is on; --local DIR on a node makes you one",
	},
	{kerr.RequestTimedOut, "does a majority of the nodes run? 'chronik status' shows them"},
	{context.DeadlineExceeded, "does a majority of the nodes run? 'chronik status' shows them"},
}

// hintOf returns the advice on err: its own, or the advice on a broker's error in its chain.
func hintOf(err error) string {
	if advice := hint.Of(err); advice != "" {
		return advice
	}
	for _, h := range hints {
		if errors.Is(err, h.err) {
			return h.hint
		}
	}
	if operate.TooOld(err) {
		return upgradeHint
	}
	return ""
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:           "chronik",
		Short:         "A Kafka-compatible streaming broker, a local cluster, and tools to administer clusters",
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cobra.NoArgs,

		PersistentPreRunE: readClientFile,
	}
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if args := c.Flags().Args(); c.HasSubCommands() && len(args) > 0 {
			return unknownCommand(c, args[0]) // the flag belongs to the command that was meant
		}
		return &usageError{err}
	})
	root.Version = version
	root.SetVersionTemplate(versionText() + "\n")
	root.AddCommand(
		newStart(), newDev(), newDemo(), newStatus(), newHealth(), newVerify(), newTopic(), newProduce(), newConsume(),
		newGroup(), newTxn(), newACL(), newQuota(),
		newSnapshot(), newCluster(), newRestore(), newConfig(), newDebug(), newBench(), newVersion(), newReference(),
		newCompletion(),
		newCert(),
	)
	root.AddCommand(newUser(), newSecurity(), newMirror(), newSchema())
	addExamples(root)
	completeAll(root)
	wrapUsage(root)
	return root
}

// wrapUsage prepares c and all commands below it. Errors of Args and PreRunE, which check the command
// line, become usage errors. A command that only groups others prints its help, and refuses unknown names.
func wrapUsage(c *cobra.Command) {
	if !c.Runnable() {
		c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	}
	if check := c.PreRunE; check != nil {
		c.PreRunE = func(c *cobra.Command, args []string) error {
			if err := check(c, args); err != nil {
				return &usageError{err}
			}
			return nil
		}
	}
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			err := check(c, args)
			switch {
			case err == nil:
				return nil
			case c.HasSubCommands():
				return unknownCommand(c, args[0])
			}
			return usagef("want '%s', got %d arguments", strings.TrimSuffix(c.UseLine(), " [flags]"), len(args))
		}
	}
	if alias := aliases[c.Name()]; alias != "" {
		c.Aliases = append(c.Aliases, alias)
	}
	for _, sub := range c.Commands() {
		wrapUsage(sub)
	}
}

// aliases are the usual other names of commands.
var aliases = map[string]string{"list": "ls", "delete": "rm"}

func unknownCommand(c *cobra.Command, name string) error {
	msg := fmt.Sprintf("%s has no command %q", c.CommandPath(), name)
	c.SuggestionsMinimumDistance = 2
	if near := c.SuggestionsFor(name); len(near) > 0 {
		msg += "; did you mean " + strings.Join(near, " or ") + "?"
	}
	return usagef("%s", msg)
}
