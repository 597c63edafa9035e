package admin

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/operate"
	"chronik/internal/client/search"
)

// Limits of requests that package operate answers.
const (
	maxOperating   = 4 // at the same time, because each may hold some MB of records
	operateTimeout = 15 * time.Second
)

// operate returns a handler that answers with Kafka requests, which have the rights of the user.
func (s *Server) operate(answer func(*operate.Cluster, *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), operateTimeout)
		defer cancel()
		select {
		case s.operating <- struct{}{}:
			defer func() { <-s.operating }()
		case <-ctx.Done():
			http.Error(w, "too many requests at the same time", http.StatusServiceUnavailable)
			return
		}
		client, err := s.opt.Source.Kafka(userOf(ctx))
		if err != nil {
			writeError(w, err)
			return
		}
		defer client.Close()
		got, err := answer(operate.New(client, s.opt.Source.Sizes), r.WithContext(ctx))
		if unclear, ok := errors.AsType[*search.WhereError](err); ok {
			writeWhereError(w, unclear)
			return
		}
		if err != nil {
			http.Error(w, kafkaerr.Text(err), operateStatus(err)) // the hints are for the command line
			return
		}
		writeJSON(w, got)
	}
}

// operateStatuses are the statuses for errors of package operate. For others, the cluster does not answer.
var operateStatuses = []struct {
	status int
	errs   []error
}{
	{http.StatusBadRequest, []error{
		api.ErrInput, kerr.InvalidConfig, kerr.InvalidRequest, kerr.InvalidPartitions,
		kerr.InvalidReplicationFactor, kerr.UnacceptableCredential,
	}},
	{http.StatusNotFound, []error{
		api.ErrNotFound, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException, kerr.GroupIDNotFound,
		kerr.TransactionalIDNotFound,
	}},
	{http.StatusConflict, []error{
		api.ErrConflict, kerr.NonEmptyGroup, kerr.TopicAlreadyExists, kerr.PolicyViolation,
	}},
	{http.StatusForbidden, []error{
		kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
		kerr.TransactionalIDAuthorizationFailed, kerr.SecurityDisabled, api.ErrForbidden,
	}},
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

// operatorRoutes are the routes that need no right on the admin address: the ACLs decide about their Kafka requests.
func (s *Server) operatorRoutes() []route {
	type cluster = operate.Cluster
	return slices.Concat(s.loginRoutes(), []route{
		{"POST /v1/topics?topic&config[]&partitions&replication_factor&dry_run", anyUser, s.operate(createTopic)},
		{"POST /v1/topics/{topic}/partitions?partitions&dry_run", anyUser, s.operate(addPartitions)},
		{"POST /v1/topics/{topic}/delete?dry_run", anyUser, s.operate(deleteTopic)},
		{"POST /v1/topics/{topic}/empty?dry_run", anyUser, s.operate(emptyTopic)},
		{"GET /v1/topic-settings", loggedIn, topicSettings},
		{"GET /v1/topics", anyUser, s.operate(lists("topics", (*cluster).Topics))},
		{"GET /v1/topics/{topic}", anyUser, s.operate(func(c *cluster, r *http.Request) (any, error) {
			return usable(c.Topic(r.Context(), r.PathValue("topic")))
		})},
		{"GET /v1/topics/{topic}/storage", anyUser, s.operate(s.topicStorage)},
		{"POST /v1/topics/{topic}/settings?config[]&delete_config[]&dry_run", anyUser, s.operate(alterTopic)},
		{"GET /v1/groups", anyUser, s.operate(groups)},
		{"GET /v1/groups/describe", anyUser, s.operate(describeGroup)},
		{"POST /v1/groups/reset?group&topic&partitions&shift_by&to&dry_run", anyUser, s.operate(s.resetGroup)},
		{"POST /v1/groups/reset-all?group&shift_by&to&dry_run", anyUser, s.operate(s.resetAll)},
		{"POST /v1/groups/skip?group&topic&partition&offset&copy_to&dry_run", anyUser, s.operate(s.skipRecord)},
		{"POST /v1/groups/delete?group&dry_run", anyUser, s.operate(deleteGroup)},
		{"GET /v1/groups/history", anyUser, s.operate(s.lagHistory)},
		{"GET /v1/groups/settings", anyUser, s.operate(func(c *cluster, r *http.Request) (any, error) {
			list, err := c.GroupSettings(r.Context(), r.URL.Query().Get("group"))
			return listed("configs", list, err)
		})},
		{"POST /v1/groups/settings?group&config[]&delete_config[]&dry_run", anyUser, s.operate(alterGroup)},
		{"GET /v1/groups/dead-letters", anyUser, s.operate(deadLetters)},
		{
			"POST /v1/groups/retry?group&all&dismiss&handled&id[]&topic&uncommitted&dry_run", anyUser,
			s.operate(retryLetters),
		},
		{"POST /v1/registry/?*", anyUser, s.writeRegistry},
		{"GET /v1/transactions", anyUser, s.operate(transactions)},
		{"POST /v1/transactions/abort?transactional_id&since", anyUser, s.operate(abort)},
		{"GET /v1/users", anyUser, s.operate(lists("users", (*cluster).Users))},
		{"GET /v1/acls", anyUser, s.operate(func(c *cluster, r *http.Request) (any, error) {
			list, err := c.ACLs(r.Context())
			if err != nil {
				return nil, err
			}
			return listed("acls", operate.ACLRows(list), nil)
		})},
		{"POST /v1/users?user&superuser&dry_run", anyUser, s.operate(createUser)},
		{"POST /v1/acls?user&right[]&deny&host&prefix&dry_run", anyUser, s.operate(createACLs)},
		{"POST /v1/acls/remove?user&right[]&deny&host&prefix&dry_run", anyUser, s.operate(removeACLs)},
		{"GET /v1/quotas", anyUser, s.operate(lists("quotas", (*cluster).Quotas))},
	})
}

// lists returns a handler for a list without parameters.
func lists[T any](
	name string, ask func(*operate.Cluster, context.Context) ([]T, error),
) func(*operate.Cluster, *http.Request) (any, error) {
	return func(c *operate.Cluster, r *http.Request) (any, error) {
		list, err := ask(c, r.Context())
		return listed(name, list, err)
	}
}

// listed returns the answer with a list. If the list comes with an error, some of its parts are missing.
func listed[T any](name string, list []T, err error) (any, error) {
	if list == nil {
		return nil, err
	}
	out := map[string]any{name: list}
	if err != nil {
		out["error"] = kafkaerr.Text(err)
	}
	return out, nil
}

// usable returns the answer without the error that names its missing parts: they have a value that says so.
func usable[T any](got *T, err error) (any, error) {
	if got == nil {
		return nil, err
	}
	return got, nil
}

func alterTopic(c *operate.Cluster, r *http.Request) (any, error) {
	changes, err1 := changesOf(r)
	dry, err2 := boolParam(r, "dry_run")
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	topic := r.PathValue("topic")
	done, err := c.AlterTopic(r.Context(), topic, changes, dry)
	if err != nil {
		return nil, err
	}
	answer := api.AlteredTopic{Topic: topic, Altered: api.Altered{Configs: done, DryRun: dry}}
	if dry {
		answer.Losses, err = c.TopicLosses(r.Context(), topic, done)
	}
	return answer, err
}

func alterGroup(c *operate.Cluster, r *http.Request) (any, error) {
	changes, err1 := changesOf(r)
	dry, err2 := boolParam(r, "dry_run")
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	group := r.URL.Query().Get("group")
	done, err := c.AlterGroup(r.Context(), group, changes, dry)
	if err != nil {
		return nil, err
	}
	return api.AlteredGroup{Group: group, Altered: api.Altered{Configs: done, DryRun: dry}}, nil
}

func groups(c *operate.Cluster, r *http.Request) (any, error) {
	lag, err := boolParam(r, "lag")
	if err != nil {
		return nil, err
	}
	if topic := r.URL.Query().Get("topic"); topic != "" {
		list, err := c.GroupsOf(r.Context(), topic)
		return listed("groups", list, err)
	}
	list, err := c.Groups(r.Context(), lag)
	return listed("groups", list, err)
}

func transactions(c *operate.Cluster, r *http.Request) (any, error) {
	all, err := boolParam(r, "all")
	if err != nil {
		return nil, err
	}
	list, err := c.Transactions(r.Context(), all)
	return listed("transactions", list, err)
}

func abort(c *operate.Cluster, r *http.Request) (any, error) {
	id, since, err := abortOf(r)
	if err != nil {
		return nil, err
	}
	done, err := c.Abort(r.Context(), id, since)
	if err == nil && !done.Aborted {
		return nil, api.Errorf(api.ErrNotFound, "%s has no open transaction", id)
	}
	return done, err
}
