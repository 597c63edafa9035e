package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/security/acl"
)

// This file judges what the source allows the mirror's user to do.

const grantAdvice = "give the permission in the source. To authenticate there, add --command-config"

const leaveOpen = "revoke the producers' Write permission there, and promote with --close-source=false"

// account is the mirror's user in the source.
type account struct {
	// addr is that of a broker. principal has a placeholder if the client file does not name the user.
	addr, principal string
}

func accountOf(opt *link.Options, m *metadata.Mirror) account {
	user := "ANONYMOUS"
	if login, _ := opt.Login(m.Name); login != nil { // the connection has read it before
		user = cmp.Or(login.User, "NAME")
	}
	return account{m.From[0], acl.UserPrefix + user}
}

// grant returns the command that adds an ACL with these flags.
func (a account) grant(flags string) string {
	return "kafka-acls.sh --bootstrap-server " + a.addr + " --add --allow-principal " + shellWord(a.principal) + " " +
		flags
}

func (a account) clusterGrant(operation string) string {
	return a.grant("--operation " + operation + " --cluster")
}

// grants returns the commands that allow operations on topics or groups, as flag names them.
func (a account) grants(operations, flag string, names []string) (all []string) {
	for some := range slices.Chunk(names, 20) {
		command := a.grant(operations)
		for _, name := range some {
			command += " " + flag + " " + shellWord(name)
		}
		all = append(all, command)
	}
	return all
}

var plainWord = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// shellWord returns text as one word of a shell, on one line. The name of a consumer group may have any characters.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(link.Printable(text), "'", `'\''`) + "'"
}

// purposes says what a mirror does with each permission on topics.
var purposes = map[acl.Operation]string{
	acl.Read: "read", acl.DescribeConfigs: "read the settings of", acl.Write: "write to", acl.AlterConfigs: "close",
}

// lacks returns the finding for topics on which the user lacks a permission; none without topics.
func (a account) lacks(op acl.Operation, topics ...string) link.Findings {
	if len(topics) == 0 {
		return nil
	}
	f := notReady("the mirror's user may not "+purposes[op]+" these topics in the source", grantAdvice,
		a.grants("--operation "+op.String(), "--topic", topics)...)
	f.Topics = topics
	advice := "grant the permission: " + f.Commands[0]
	if op == acl.AlterConfigs {
		advice = leaveOpen + ". Or " + advice
	}
	f.Refusal = Conflict(advice, "nothing was changed: %v", f)
	return link.Findings{f}
}

// judgeTopics judges a permission on topics by the source's layout. There is at most one finding.
func (a account) judgeTopics(layout source.Layout, op acl.Operation, names []string) link.Findings {
	var denied []string
	for _, name := range names {
		switch t := layout.Topics[name]; {
		case t == nil:
		case source.Forbidden(t.Err) || t.Permissions.Lack(kmsg.ACLOperation(op)):
			denied = append(denied, name)
		case t.Err != nil || t.Permissions.Known():
		case op == acl.Write:
			return link.Findings{unknown("the source does not show the permissions of the mirror's user, so those "+
				"to write are not checked", "look at its permissions with 'kafka-acls.sh --list'")}
		default:
			return nil // the copy and judgeClosing try the other operations
		}
	}
	return a.lacks(op, denied...)
}

// judgeCommits judges whether the offsets of consumer groups can go to the source. It asks the source about those
// groups whose permissions are not known. denied are the groups for which it refuses commits.
func (a account) judgeCommits(
	ctx context.Context, src *source.Client, layout source.Layout, byGroup map[string]source.Permissions,
) (all link.Findings, denied []string) {
	for _, id := range slices.Sorted(maps.Keys(byGroup)) {
		var err error
		if !byGroup[id].Known() {
			err = src.MayCommit(ctx, layout, id)
		}
		switch {
		case source.Forbidden(err) || byGroup[id].Lack(kmsg.ACLOperationRead):
			denied = append(denied, id)
		case err != nil:
			all = append(all, unknown("the permission Read on some groups is not checked: "+err.Error(), checkAgain))
		}
	}
	if len(denied) > 0 {
		all = append(all, notReady("the mirror's user may not write back the offsets of these consumer groups: "+
			link.List(denied), grantAdvice, a.grants("--operation Read", "--group", denied)...))
	}
	return all, denied
}

// judgeClosing lets the source check that it would close the topics. byDefault is true if the operator has not asked for
// that.
func (a account) judgeClosing(ctx context.Context, l *link.Link, names []string, byDefault bool) link.Findings {
	unchecked := func(err error) link.Finding {
		return unknown("the permission to close topics in the source is not checked: "+err.Error(), checkAgain)
	}
	others, layout, err := l.Identify(ctx, names)
	if err != nil {
		return link.Findings{unchecked(err)}
	}
	gone := link.Filter(names, func(name string) bool { return errors.Is(others[name], link.ErrDeleted) })
	names = link.Filter(names, func(name string) bool { return !errors.Is(others[name], link.ErrDeleted) })
	errs, bySize := l.Src.CloseTopics(ctx, names, true)
	denied := link.Filter(names, func(name string) bool { return source.Forbidden(errs[name]) })
	all := slices.Concat(
		about(gone, fact("the source has deleted these topics, so they are not closed")),
		a.lacks(acl.AlterConfigs, denied...),
	)
	var unanswered []string
	for _, name := range names {
		switch err := errs[name]; {
		case err == nil || source.Forbidden(err):
		case source.Refused(err):
			f := notReady("the source refuses to close the topic: "+err.Error(), leaveOpen)
			f.Topics = []string{name}
			f.Refusal = Conflict(f.Advice, "nothing was changed: the source refuses to close %s: %v", name, err)
			all = append(all, f)
		default:
			unanswered = append(unanswered, name)
		}
	}
	if len(unanswered) > 0 {
		all = append(all, about(unanswered, unchecked(errs[unanswered[0]]))...)
	}
	if len(bySize) > 0 {
		all = append(all, fact("the source refuses compression.type=gzip, so it will still take records of up to 10 "+
			"bytes in "+link.List(bySize)))
	}
	replicated := func(name string) bool { return layout.Topics[name] != nil && layout.Topics[name].Replicas > 1 }
	if l.Src.LimitsFollowers() && slices.ContainsFunc(names, replicated) {
		f := fact("Kafka before 2.6 cannot build a new replica of a closed topic: open or delete the topic before " +
			"you replace a disk there, or move partitions")
		if byDefault {
			f.Refusal = Conflict("accept that with --close-source. Or "+leaveOpen, "nothing was changed: %v", f)
		}
		all = append(all, f)
	}
	return all
}
