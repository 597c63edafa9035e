package kafka

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
)

// This file writes the audit lines of changes (rule A31). Those of metadata commands follow from the command, in
// commands.execute. A handler that changes a partition or a coordinator calls audit itself, whatever the result.
// TestEveryChangeIsAudited covers each API that administers.

// change is an attempt to change one resource.
type change struct {
	api      kmsg.Key
	resource audit.Resource
	name     string
	text     string
	err      error // nil: it has taken effect
	frequent bool  // see audit.Change
}

// audit records a change with the outcome that its error means.
func (a *access) audit(by *acl.Client, c change) {
	line := audit.Change{
		Operation: apiName(c.api.Int16()), Resource: c.resource, Name: c.name, Text: c.text, Frequent: c.frequent,
	}
	if c.err != nil {
		line.Outcome, line.Reason = auditOutcome(c.err), *textOf(c.err)
	}
	a.record.Changed(by, line)
}

// indefiniteErrors are the errors after which a change may take effect. Some of them also answer a request that was
// never proposed, but the code does not tell.
var indefiniteErrors = []*kerr.Error{
	kerr.RequestTimedOut, kerr.NetworkException, kerr.NotLeaderForPartition, kerr.NotCoordinator,
	kerr.CoordinatorNotAvailable, kerr.NotEnoughReplicasAfterAppend, kerr.KafkaStorageError, kerr.UnknownServerError,
}

func auditOutcome(err error) audit.Outcome {
	if k := lookupError(err); k == nil || slices.Contains(indefiniteErrors, k) {
		return audit.Unknown
	}
	return audit.Failed
}

// changesOf describes what a command changes. before is the Image at its proposal. result is nil if the whole command
// has failed, or if its outcome is unknown.
func (c *commands) changesOf(before *metadata.Image, cmd metadata.Command, result any) []change {
	var all []change
	add := func(api kmsg.Key, resource audit.Resource, name, format string, args ...any) {
		all = append(all, change{
			api: api, resource: resource, name: name, text: fmt.Sprintf(format, args...),
			err: itemError(result, len(all)),
		})
	}

	switch cmd := cmd.(type) {
	case *metadata.CreateTopics:
		for _, t := range cmd.Topics {
			add(kmsg.CreateTopics, audit.Topic, t.Name, "create topic %s with %d partitions%s", t.Name,
				max(int(t.Partitions), len(t.Assignments)), describeSettings(t.Configs))
		}
	case *metadata.CreatePartitions:
		for _, t := range cmd.Topics {
			add(kmsg.CreatePartitions, audit.Topic, t.Name, "increase the partitions of topic %s to %d", t.Name, t.Count)
		}
	case *metadata.DeleteTopics:
		for _, ref := range cmd.Topics {
			name := cmp.Or(ref.Name, ref.ID.String())
			if t := before.TopicByID(ref.ID); t != nil {
				name = t.Name
			}
			add(kmsg.DeleteTopics, audit.Topic, name, "delete topic %s", name)
		}
	case *metadata.AssignReplicas:
		for _, a := range cmd.RaftGroups {
			topic, text := describeAssignment(before, a)
			add(kmsg.AlterPartitionAssignments, audit.Topic, topic, "%s", text)
		}
	case *metadata.RetireBroker:
		add(kmsg.UnregisterBroker, audit.Node, fmt.Sprint(cmd.Node), "remove node %d", cmd.Node)
	case *metadata.AlterConfigs:
		return c.settingChanges(before, cmd.Resources, result)
	case *metadata.AlterNodeConfigs:
		return c.settingChanges(before, cmd.Resources, result)
	case *metadata.AlterGroupConfigs:
		return c.settingChanges(before, cmd.Resources, result)
	case *metadata.AlterQuotas:
		for i := range cmd.Quotas {
			q := &cmd.Quotas[i]
			add(kmsg.AlterClientQuotas, audit.Quota, fmt.Sprint(q.Entity), "changed the quotas of %s", describeChange(q))
		}
	case *metadata.AlterUsers:
		for i := range cmd.Users {
			u := &cmd.Users[i]
			api, text := describeUserChange(u, before.Security().Users[u.Name])
			add(api, audit.User, u.Name, "%s", text)
		}
		if altered, ok := result.(*metadata.AlterUsersResult); ok && altered != nil {
			for _, a := range altered.Dropped {
				all = append(all, aclChange(kmsg.AlterUserSCRAMCredentials, "deleted", &a, nil))
			}
		}
	case *metadata.AlterACLs:
		return aclChanges(cmd, result)
	case *metadata.SetACLMode:
		add(kmsg.IncrementalAlterConfigs, audit.Cluster, "", "set the ACL mode: %s", cmp.Or(string(cmd.Mode), modeOff))
	case *metadata.RevokeCertificates:
		for _, serial := range cmd.Serials {
			add(kmsg.IncrementalAlterConfigs, audit.Cluster, "", "revoked the certificate %s", serial)
		}
	default: // a new command has a line even before it has a case here
		add(-1, audit.Cluster, "", "%s", cmd.Kind())
	}
	return all
}

// itemError returns the error of the i-th item of a command, or nil.
func itemError(result any, i int) error {
	var err *metadata.Error
	switch r := result.(type) {
	case *metadata.CreateTopicsResult:
		err = itemAt(r.Topics, i).Err
	case *metadata.CreatePartitionsResult:
		err = itemAt(r.Topics, i).Err
	case *metadata.DeleteTopicsResult:
		err = itemAt(r.Topics, i).Err
	case *metadata.AlterConfigsResult:
		err = itemAt(r.Resources, i).Err
	case *metadata.AssignReplicasResult:
		err = itemAt(r.Errors, i)
	case *metadata.AlterQuotasResult:
		err = r.Errs[i]
	case *metadata.AlterUsersResult:
		err = r.Errs[i]
	case *metadata.AlterACLsResult:
		err = r.Errs[i]
	}
	if err == nil { // a nil *metadata.Error is not a nil error
		return nil
	}
	return err
}

// itemAt is items[i] for a result from another node, which may be too short.
func itemAt[T any](items []T, i int) (item T) {
	if i < len(items) {
		return items[i]
	}
	return item
}

// describeSettings returns ", name=value" for each setting.
func describeSettings(settings map[string]string) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, ", %s=%s", name, settings[name])
	}
	return text.String()
}

func describeAssignment(img *metadata.Image, a metadata.NewAssignment) (topic, text string) {
	name := fmt.Sprint("Raft group ", a.RaftGroup)
	if mp := img.Partition(a.RaftGroup); mp != nil {
		topic, name = mp.Topic, mp.Name()
	}
	if len(a.Nodes) == 0 {
		return topic, "cancel the move of " + name
	}
	return topic, fmt.Sprintf("move %s to nodes %v", name, a.Nodes)
}

// describeUserChange describes the change of a user. old is nil for a new one.
func describeUserChange(u *metadata.UserChange, old *metadata.User) (api kmsg.Key, text string) {
	switch {
	case u.Superuser != nil: // the setting super.users
		return kmsg.IncrementalAlterConfigs, fmt.Sprintf("superuser %s: %v", u.Name, *u.Superuser)
	case u.Deletes(old), old == nil && len(u.Set) == 0:
		text = "deleted user "
	case u.Imported:
		text = "imported the password of user "
	case old == nil:
		text = "created user "
	case u.KeepOldMs > 0:
		return kmsg.AlterUserSCRAMCredentials, fmt.Sprintf("changed the password of user %s; the old one stays valid for %v",
			u.Name, time.Duration(u.KeepOldMs)*time.Millisecond)
	default:
		text = "changed the password of user "
	}
	return kmsg.AlterUserSCRAMCredentials, text + u.Name
}

// aclChanges has a change for each created or deleted ACL. Without a result, only the filters are known.
func aclChanges(cmd *metadata.AlterACLs, result any) (all []change) {
	for i := range cmd.Create {
		all = append(all, aclChange(kmsg.CreateACLs, "created", &cmd.Create[i], itemError(result, i)))
	}

	if altered, ok := result.(*metadata.AlterACLsResult); ok && altered != nil {
		for _, a := range slices.Concat(altered.Deleted...) {
			all = append(all, aclChange(kmsg.DeleteACLs, "deleted", &a, nil))
		}
		return all
	}
	for _, f := range cmd.Delete {
		all = append(all, change{
			api: kmsg.DeleteACLs, resource: audit.Resource(f.Resource.String()), name: orEmpty(f.Name),
			text: fmt.Sprintf("delete the ACLs that match: permission=%v principal=%s host=%s operation=%v pattern=%v",
				f.Permission, orAny(f.Principal), orAny(f.Host), f.Operation, f.Pattern),
		})
	}
	return all
}

func aclChange(api kmsg.Key, verb string, a *acl.ACL, err error) change {
	return change{
		api: api, resource: audit.Resource(a.Resource.String()), name: a.Name, text: verb + " ACL: " + a.String(), err: err,
	}
}

func orAny(text *string) string {
	if text == nil {
		return "Any"
	}
	return *text
}

// settingChanges has a change for each resource, with the old values of its settings.
func (c *commands) settingChanges(before *metadata.Image, resources []metadata.AlterResource, result any) []change {
	all := make([]change, len(resources))
	for i, res := range resources {
		a := &alteration{typ: kmsg.ConfigResourceType(res.Type), name: res.Name, replace: res.Replace, ops: res.Ops}
		one := change{api: kmsg.IncrementalAlterConfigs, name: a.name, err: itemError(result, i)}
		if a.replace {
			one.api = kmsg.AlterConfigs
		}
		switch {
		case a.typ == kmsg.ConfigResourceTypeTopic:
			one.resource, one.text = audit.Topic, "settings of topic "+a.name
		case a.typ == kmsg.ConfigResourceTypeGroupConfig:
			one.resource, one.text = audit.Group, "settings of group "+a.name
		case a.name == "":
			one.resource, one.text = audit.Cluster, "settings of the cluster"
		default:
			one.resource, one.text = audit.Node, "settings of node "+a.name
		}

		one.text += a.describeOps()
		if r, err := c.settings.findResource(before, a); err == nil {
			if old := r.oldValues(a); len(old) > 0 {
				one.text += "; before: " + strings.Join(old, ", ")
			}
		}
		all[i] = one
	}
	return all
}
