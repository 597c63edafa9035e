package admin

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/operate"
	"chronik/internal/client/search"
	"chronik/internal/security/acl"
)

// Limits of requests that package operate answers.
const (
	maxOperating   = 4 // at the same time, because each may hold some MB of records
	operateTimeout = 15 * time.Second
)

// Gateway has what the routes need that act with the permissions of a Kafka client.
type Gateway struct {
	Kafka        KafkaFunc
	Storage      Storage
	ReadRegistry ReadRegistryFunc
	Clients      ClientsFunc
	// LagHistory asks all nodes for the lag of a group in the last hour; with nil, for that of all groups in the last
	// five minutes. due leaves out delayed records.
	LagHistory func(ctx context.Context, group *string, due bool) api.LagHistory
	// Delayed asks the leaders of partitions for the delayed records of a share group. It checks no permission.
	Delayed func(ctx context.Context, q api.DelayedQuery) (api.DelayedPage, error)
	// AssumesDenied is that of the current acl.Rules.
	AssumesDenied func(acl.Groups) bool
}

// KafkaFunc returns a client of the cluster that has the permissions of c. Requests to all nodes go through this one.
type KafkaFunc func(c *acl.Client) (*kgo.Client, error)

// Storage knows where records are.
type Storage interface {
	// Sizes asks all nodes for the sizes of the partitions that they lead.
	Sizes(ctx context.Context) api.PartitionSizes
	// TopicStorage asks all nodes where the records of a topic are.
	TopicStorage(ctx context.Context, topic string) (api.TopicStorage, error)
}

// KafkaRoutes returns the routes about topics, records, groups, transactions, users, ACLs and quotas.
func KafkaRoutes(g Gateway) []Route {
	with := g.withKafka
	return slices.Concat(topicRoutes(with), recordRoutes(with), groupRoutes(with), queueRoutes(with),
		transactionRoutes(with), userRoutes(with))
}

// kafka is the cluster as the sender of a request sees it over Kafka's protocol.
type kafka struct {
	*operate.Cluster
	gateway     *Gateway
	server      *Server
	request     *http.Request
	permissions Permissions
}

// withKafka lets a handler send Kafka requests, which have the permissions of the user.
func (g *Gateway) withKafka(a *nodeAPI, w http.ResponseWriter, r *http.Request, do work[kafka]) {
	s := a.server
	limit := operateTimeout
	if isPreviewed(r) {
		limit *= 2 // a dry run comes first
	}
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	defer cancel()
	select {
	case s.operating <- struct{}{}:
		defer func() { <-s.operating }()
	case <-ctx.Done():
		refuse(w, "too many requests at the same time", http.StatusServiceUnavailable)
		return
	}

	client, err := g.Kafka(userOf(ctx))
	if err != nil {
		writeError(w, err)
		return
	}
	defer client.Close()

	got, err := do(ctx, kafka{operate.New(client, g.Storage.Sizes), g, s, r, a.node.Permissions})
	if unclear, ok := errors.AsType[*search.WhereError](err); ok {
		writeWhereError(w, unclear)
		return
	}
	if _, outdated := errors.AsType[*adminapi.Outdated](err); outdated {
		writeError(w, err)
		return
	}
	if err != nil {
		text, status := kafkaerr.Text(err), operateStatus(err) // the hints are for the command line
		if status == http.StatusForbidden {
			text += g.refusalNote(ctx)
		}
		w.Header().Set(adminapi.CodeHeader, string(operateCode(err)))
		http.Error(w, text, status)
		return
	}
	writeJSON(w, got)
}

// refusalNote continues the text of a refusal that may be due to a missing groups claim. Otherwise it is empty.
func (g *Gateway) refusalNote(ctx context.Context) string {
	if user := userOf(ctx); user == nil || user.Groups != acl.UnknownGroups || !g.AssumesDenied(user.Groups) {
		return ""
	}
	return " (" + acl.UnknownGroupsReason + ")"
}

// operateStatuses are the statuses for errors of package operate. For others, the cluster does not answer.
var operateStatuses = []struct {
	status int
	errs   []error
}{
	{http.StatusBadRequest, []error{
		api.ErrInput, kerr.InvalidConfig, kerr.InvalidRequest, kerr.InvalidPartitions,
		kerr.InvalidReplicationFactor, kerr.UnacceptableCredential, kerr.InvalidGroupID,
	}},
	{http.StatusNotFound, []error{
		api.ErrNotFound, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException, kerr.GroupIDNotFound,
		kerr.TransactionalIDNotFound,
	}},
	{http.StatusConflict, []error{
		api.ErrConflict, kerr.NonEmptyGroup, kerr.GroupSubscribedToTopic, kerr.TopicAlreadyExists, kerr.PolicyViolation,
	}},
	{http.StatusForbidden, []error{
		kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
		kerr.TransactionalIDAuthorizationFailed, kerr.SecurityDisabled, api.ErrForbidden,
	}},
}

func operateCode(err error) adminapi.Code {
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return adminapi.TopicExists
	}
	return adminapi.GeneralCode(operateStatus(err))
}

func operateStatus(err error) int {
	for _, row := range operateStatuses {
		for _, one := range row.errs {
			if errors.Is(err, one) {
				return row.status
			}
		}
	}
	return http.StatusServiceUnavailable
}

// partial moves the error that comes with a list into the answer. Without a list, the request has failed.
func partial[T any](list []T, err error) (adminapi.Partial, error) {
	if list == nil || err == nil {
		return adminapi.Partial{}, err
	}
	return adminapi.Partial{Error: kafkaerr.Text(err)}, nil
}
