package mirror

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// This file has the part of a check about rights: those of the mirror's user in the source, and those of clients here.

const giveRight = "give the right in the source. For a login there, add --command-config"

// lacksRight is the finding for topics on which the mirror's user lacks a right.
func (c *checker) lacksRight(op kmsg.ACLOperation, topics ...string) api.Finding {
	name := acl.Operation(op).String()
	return notReady("the mirror's user lacks the right "+name+" in the source", giveRight,
		c.opt.grants(c.settings(), "--operation "+name, "--topic", topics)...)
}

func (c *checker) clusterGrant(operation string) string {
	return c.opt.grantCommand(c.settings()) + " --operation " + operation + " --cluster"
}

func (c *checker) checkSourceRights(ctx context.Context) {
	for _, need := range []struct {
		step   string
		op     kmsg.ACLOperation
		topics []string
	}{
		{api.StepCopy, kmsg.ACLOperationRead, c.live},
		{api.StepCopy, kmsg.ACLOperationDescribeConfigs, c.live},
		{api.StepForward, kmsg.ACLOperationWrite, c.live},
		{api.StepWayBack, kmsg.ACLOperationWrite, c.same},
	} {
		denied, known := lacking(c.layout, need.topics, need.op)
		if len(denied) > 0 {
			c.add(need.step, c.lacksRight(need.op, denied...), denied...)
		}
		if !known && need.step != api.StepCopy { // the copy itself proves its rights
			c.add(need.step, unknown(rightsUnknown, "look at its rights with 'kafka-acls.sh --list'"))
		}
	}
	if !c.src.Serves(kmsg.ListTransactions) { // it came with Kafka 3.0
		f := unknown("Kafka before 3.0 also needs the right IdempotentWrite, which is not checked", giveRight,
			c.clusterGrant("IdempotentWrite"))
		c.add(api.StepForward, f)
		c.add(api.StepWayBack, f)
	}
	errs, _ := c.closeTopics(ctx, c.same, true)
	for name, err := range errs {
		switch {
		case refusal(err) && !forbidden(err):
			c.add(api.StepCloseSource, notReady("the source refuses to close the topic: "+err.Error(),
				"leave out --close-source, and take the right to write from the producers there"), name)
		case err != nil && !forbidden(err):
			c.add(api.StepCloseSource, unknown("the source has not checked the closing: "+err.Error(), checkAgain),
				name)
		}
	}
	if denied := only(c.same, func(name string) bool { return forbidden(errs[name]) }); len(denied) > 0 {
		c.add(api.StepCloseSource, c.lacksRight(kmsg.ACLOperationAlterConfigs, denied...), denied...)
	}
	closable := only(c.same, func(name string) bool { return errs[name] == nil })
	warnings, _ := c.checkClosing(ctx, closable) // the source has just accepted them
	for _, text := range warnings {
		c.add(api.StepCloseSource, fact(text))
	}
}

// clientSteps are the steps at which the clients with a right on a topic move.
var clientSteps = map[acl.Operation][]string{
	acl.Read: {api.StepConsumers}, acl.Write: {api.StepForward, api.StepPromote},
}

// checkClients asks whether those who may read or write the topics in the source may do so here.
func (c *checker) checkClients(ctx context.Context) {
	here := c.img.Security()
	if here.Mode != metadata.ACLOn {
		c.add(api.StepConsumers, fact("ACLs have no effect here, so every client may read and write the topics"))
	}
	if here.Mode != metadata.ACLOn && len(here.Users) == 0 {
		return
	}
	rows, err := c.opt.ListACLs(ctx, c.src.Kafka)
	for op, steps := range clientSteps {
		for _, step := range steps {
			switch {
			case errors.Is(err, kerr.SecurityDisabled):
				c.add(step, fact(fmt.Sprintf("the source has no ACLs, so it does not show who needs a user and the "+
					"right %v here", op)))
			case err != nil:
				c.add(step, unknown("the source does not show its ACLs, so users and rights here are not checked: "+
					err.Error(), giveRight, c.clusterGrant("Describe")))
			}
		}
	}
	var acls []acl.ACL
	byClient := map[acl.Question][]acl.ACL{}
	own := c.opt.principal(c.settings())
	for _, row := range rows {
		a := acl.FromWords(row)
		acls = append(acls, a)
		host, _ := netip.ParseAddr(a.Host) // the wildcard is no address, and stands for any other one
		if a.Principal != own && strings.HasPrefix(a.Principal, acl.UserPrefix) {
			client := acl.Question{Principal: a.Principal, Host: host}
			byClient[client] = append(byClient[client], a)
		}
	}
	there := acl.New(acls, nil)
	for client, its := range byClient {
		for op, steps := range clientSteps {
			client.Operation = op
			c.checkClient(client, its, there, steps)
		}
	}
}

// checkClient compares the decisions of both clusters about a client and an operation. its are the ACLs that name the
// client in the source. A reader also needs its groups, and a writer its transactional ids.
func (c *checker) checkClient(q acl.Question, its []acl.ACL, there *acl.Rules, steps []string) {
	here, user := c.img.Security(), acl.UserName(q.Principal)
	var used, differing, commands []string
	differs := func(resource acl.Resource, name string) (allowed, other bool) {
		q.Resource, q.Name = resource, name
		was, is := there.Decide(q), here.Rules.Decide(q)
		other = here.Mode == metadata.ACLOn && was.By != nil && was.Allowed != is.Allowed && !is.Superuser
		if other && !is.Allowed && is.By != nil {
			commands = append(commands, "# remove here: "+printable(is.By.String()))
		}
		if other {
			commands = append(commands, was.By.AddCommand(shellWord))
		}
		return was.Allowed, other
	}
	for _, name := range c.live {
		allowed, other := differs(acl.Topic, name)
		if allowed {
			used = append(used, name)
		}
		if other {
			differing = append(differing, name)
		}
	}
	further := map[acl.Operation]acl.Resource{acl.Read: acl.Group, acl.Write: acl.TransactionalID}[q.Operation]
	for _, a := range its {
		if a.Resource != further || len(used) == 0 {
			continue
		}
		if _, other := differs(further, a.Name); other {
			differing = append(differing, used...)
		}
	}
	needsUser := !slices.Contains([]string{acl.Everybody, acl.Anonymous}, q.Principal)
	for _, step := range steps {
		if len(differing) > 0 {
			c.add(step, notReady(fmt.Sprintf("%s has other rights to %v here than in the source", q.Principal,
				q.Operation), "add the ACLs here, or remove them in the source", commands...), differing...)
		}
		if len(used) > 0 && needsUser && here.Users[user] == nil {
			c.add(step, notReady(fmt.Sprintf("%s may %v in the source, and is no user here", q.Principal, q.Operation),
				"create the user, or remove its ACLs in the source", "chronik user create "+shellWord(user)), used...)
		}
	}
}
