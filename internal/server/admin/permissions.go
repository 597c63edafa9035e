package admin

import (
	"context"
	"net/http"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/client/adminapi"
	"chronik/internal/coordinator/group/redrivenotes"
	"chronik/internal/schema/registry"
	"chronik/internal/security/acl"
)

// This file tells the console which changes its user may make. It has no rules of its own: it asks the guard of the
// routes, and the table of Kafka's requests. It only knows which of these requests an operation sends.

// Permissions has the users and ACLs of the node. It records no refusals, because the client has tried nothing.
type Permissions interface {
	// Confirm returns nil when the node's users and ACLs are as new as the cluster's were at the call.
	Confirm(ctx context.Context, c *acl.Client) error
	// Sees is Access.May.
	Sees(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool
	// SeesAll is Sees for all resources of a type.
	SeesAll(c *acl.Client, op acl.Operation, typ acl.Resource) bool
	// MissingPermission returns what a client lacks for a Kafka request about a resource, or "". Without a name, any
	// resource of the type is enough.
	MissingPermission(c *acl.Client, key kmsg.Key, typ acl.Resource, name string) string
}

// kafkaStep is a Kafka request about one resource.
type kafkaStep struct {
	key  kmsg.Key
	typ  acl.Resource
	name string
}

// kafkaSteps returns the steps of each POST operation in which the node acts as the user.
func kafkaSteps(r adminapi.GetPermissions) map[string][]kafkaStep {
	topic := func(key kmsg.Key) kafkaStep { return kafkaStep{key, acl.Topic, r.Topic} }
	group := func(key kmsg.Key) kafkaStep { return kafkaStep{key, acl.Group, r.Group} }
	cluster := func(key kmsg.Key) kafkaStep { return kafkaStep{key, acl.Cluster, acl.ClusterName} }
	commit := []kafkaStep{group(kmsg.OffsetCommit), topic(kmsg.OffsetCommit)}
	clone := []kafkaStep{topic(kmsg.Fetch), {kmsg.CreateTopics, acl.Topic, ""}}
	user := []kafkaStep{cluster(kmsg.AlterUserSCRAMCredentials), cluster(kmsg.DescribeConfigs)}
	retry := []kafkaStep{group(kmsg.OffsetCommit)}
	if r.Group != "" {
		retry[0].name += redrivenotes.Suffix
	}
	if r.Topic != "" { // otherwise the dead-letter records are only dismissed
		retry = append(retry, topic(kmsg.Fetch), topic(kmsg.Produce))
	}
	return map[string][]kafkaStep{
		"CreateTopic":         {topic(kmsg.CreateTopics)},
		"AlterTopic":          {topic(kmsg.IncrementalAlterConfigs)},
		"AddPartitions":       {topic(kmsg.CreatePartitions)},
		"EmptyTopic":          {topic(kmsg.DeleteRecords), topic(kmsg.DescribeConfigs)},
		"DeleteTopic":         {topic(kmsg.DeleteTopics)},
		"EraseRecords":        {topic(kmsg.Fetch), topic(kmsg.DeleteRecords)},
		"CloneTopic":          clone,
		"RestoreTopic":        clone,
		"RestoreTopicExactly": clone,
		"SendRecord":          {topic(kmsg.Produce)},
		"SendRecordAgain":     {topic(kmsg.Fetch), topic(kmsg.Produce)},
		"WriteRegistry":       {{kmsg.Produce, acl.Topic, registry.TopicOf(r.Subject)}},
		"AlterGroup":          {group(kmsg.IncrementalAlterConfigs)},
		"ResetOffsets":        commit,
		"ResetAllOffsets":     commit,
		"SkipRecord":          commit,
		"RetryDeadLetters":    retry,
		"DeleteGroup":         {group(kmsg.DeleteGroups)},
		"DeleteOffsets":       {group(kmsg.OffsetDelete), topic(kmsg.OffsetDelete)},
		"AbortTransaction":    {{kmsg.InitProducerID, acl.TransactionalID, r.TransactionalID}},
		"CreateUser":          user,
		"SetPassword":         user,
		"DeleteUser":          user,
		"CreateACLs":          {cluster(kmsg.CreateACLs)},
		"RemoveACLs":          {cluster(kmsg.DeleteACLs)},
		"SetQuota":            {cluster(kmsg.AlterClientQuotas)},
	}
}

// knownUser is the Access of a user who has logged in. It records no refusals.
type knownUser struct {
	Access
	user        *acl.Client
	permissions Permissions
}

// Login implements Access.
func (k knownUser) Login(context.Context, Credentials) (*acl.Client, error) { return k.user, nil }

// May implements Access.
func (k knownUser) May(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool {
	return k.permissions.Sees(c, op, typ, name)
}

func (a *nodeAPI) showPermissions(w http.ResponseWriter, r *http.Request) {
	var req adminapi.GetPermissions
	if err := adminapi.Parse(r, &req); err != nil {
		writeError(w, err)
		return
	}
	g := a.guard
	if g.access != nil {
		g.access = knownUser{g.access, userOf(r.Context()), a.node.Permissions}
	}
	steps := kafkaSteps(req)
	answer := adminapi.Permissions{Refused: map[string]string{}}
	for _, op := range a.node.Operations() {
		if op.Method != http.MethodPost {
			continue
		}
		user, _, reason := g.allows(r, op.Needs)
		for _, step := range steps[op.Name] {
			if reason == "" {
				reason = a.node.Permissions.MissingPermission(user, step.key, step.typ, step.name)
			}
		}
		if reason != "" {
			answer.Refused[op.Name] = reason
		}
	}
	writeJSON(w, answer)
}
