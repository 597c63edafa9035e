package broker

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/client/records"
	"chronik/internal/schema/registry"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/server/admin"
	"chronik/internal/server/observe"
)

// view is the running session as the admin port sees it. The port outlives sessions, so each method asks the present
// one. The packages of the parts document the methods.
type view struct{ b *Broker }

var (
	_ admin.Source = view{}
	_ admin.Access = view{}
)

func (v view) now() *observe.View                         { return v.b.session().observe }
func (v view) Node() int32                                { return int32(v.b.opt.Config.Node.ID) }
func (v view) Ready() error                               { return v.now().Ready() }
func (v view) CaughtUp(ctx context.Context) (bool, error) { return v.now().CaughtUp(ctx) }
func (v view) Warnings() []string                         { return v.now().Warnings() }
func (v view) Cluster() api.Cluster                       { return v.now().Cluster() }
func (v view) Replicas() api.Replicas                     { return v.now().Replicas() }
func (v view) Transfers() []api.Transfer                  { return v.now().Transfers() }
func (v view) Denied() []audit.Refusal                    { return v.now().Denied() }

func (v view) ClusterUpTo(partitions int) api.Cluster { return v.now().ClusterUpTo(partitions) }
func (v view) Status(allGroups bool) api.Status       { return v.now().Status(allGroups) }
func (v view) WriteReplicaMetrics(w io.Writer) error  { return v.now().WriteReplicaMetrics(w) }

func (v view) StateOf(ctx context.Context, node int32) (api.State, error) {
	return v.now().StateOf(ctx, node)
}

func (v view) Health(ctx context.Context) api.Health     { return v.now().Health(ctx) }
func (v view) Overview(ctx context.Context) api.Overview { return v.now().Overview(ctx) }
func (v view) Sizes(ctx context.Context) records.Sizes   { return v.now().Sizes(ctx) }
func (v view) Moves(ctx context.Context) api.Moves       { return v.now().Moves(ctx) }
func (v view) PendingGroups(producer int64) []string     { return v.now().PendingGroups(producer) }

func (v view) Digest(topic string, partition int32, from, to int64) (api.Digest, error) {
	return v.now().Digest(topic, partition, from, to)
}

func (v view) TopicStorage(ctx context.Context, topic string) (api.TopicStorage, error) {
	return v.now().TopicStorage(ctx, topic)
}

func (v view) History(ctx context.Context, since int64) api.History {
	return v.b.session().history.Since(ctx, since)
}

func (v view) Complain(ctx context.Context, node int32, c api.Complaint) (api.ComplaintReceipt, error) {
	return v.b.session().complaints.PassOn(ctx, ident.NodeID(node), c)
}

func (v view) ObjectStore() *api.ObjectStore { return v.b.session().backup.ObjectStore() }

func (v view) Backups(ctx context.Context) api.BackupList { return v.b.session().backup.Backups(ctx) }

func (v view) RestorePoints(ctx context.Context) (api.RestorePoints, error) {
	return v.b.session().backup.RestorePoints(ctx)
}

func (v view) Forget(ctx context.Context, topic string, dryRun bool) (api.Forgotten, error) {
	return v.b.session().backup.Forget(ctx, topic, dryRun)
}

func (v view) NoteDrill(restore time.Duration, problem string) (api.Drills, error) {
	return v.b.session().backup.NoteDrill(restore, problem)
}

// NoteDamage implements admin.Source.
func (v view) NoteDamage(groups []ident.RaftGroupID, problem string) (api.DamageReport, error) {
	return v.b.session().backup.NoteDamage(groups, problem)
}

func (v view) Checkpoints() []api.Checkpoint { return v.b.session().backup.Checkpoints() }

func (v view) TakeCheckpoint(ctx context.Context, topic string, part int32, upload bool) ([]api.Checkpoint, error) {
	return v.b.session().backup.TakeCheckpoint(ctx, topic, part, upload)
}

func (v view) TakeCheckpoints(
	ctx context.Context, topic string, part int32, upload bool,
) (api.TakenCheckpoints, error) {
	return v.b.session().backup.TakeCheckpoints(ctx, topic, part, upload)
}

func (v view) Compact(ctx context.Context, topic string, partition int32, wait bool) (api.Compactions, error) {
	return whileServing(ctx, v.b.session(), func(ctx context.Context, s *session) (api.Compactions, error) {
		return s.upkeep.Cleaner.Compact(ctx, topic, partition, wait)
	})
}

func (v view) Release(ctx context.Context, topics []string, dryRun bool) (api.Release, error) {
	return whileServing(ctx, v.b.session(), func(ctx context.Context, s *session) (api.Release, error) {
		return s.upkeep.Release(ctx, topics, dryRun)
	})
}

func (v view) Clone(ctx context.Context, c *acl.Client, req api.CloneRequest) (api.Cloned, error) {
	return whileServing(ctx, v.b.session(), func(ctx context.Context, s *session) (api.Cloned, error) {
		return s.clones.Clone(ctx, c, req)
	})
}

// whileServing runs a long request on a session that serves clients. Its context ends with the session.
func whileServing[T any](ctx context.Context, s *session, do func(context.Context, *session) (T, error)) (T, error) {
	if !s.serving.Load() {
		return *new(T), errStarting
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.life, func() { cancel(fmt.Errorf("the node stops: %w", api.ErrUnavailable)) })()
	return do(ctx, s)
}

// errStarting is the answer to requests that only a node that serves clients can carry out.
var errStarting = fmt.Errorf("the node is starting: %w", api.ErrUnavailable)

func (v view) Mirrors() (admin.Mirrors, error) {
	if s := v.b.session(); s.serving.Load() {
		return s.mirrors, nil
	}
	return nil, errStarting
}

func (v view) AskRegistry(ctx context.Context, c *acl.Client, path, query string) (status int, body []byte) {
	a := v.b.session().schemas.Ask(ctx, &registry.Request{
		Method: http.MethodGet, Path: path, Query: query, User: c.User, Addr: c.Addr, TLS: c.TLS, Local: c.Local,
	})
	return a.Status, a.Body
}

func (v view) Registry() (admin.Registry, error) {
	if v.b.opt.Config.Registry.Listen == "" { // another registry may write to _schemas, and would give the same ids
		return nil, hint.With(api.Errorf(api.ErrRefused, "the schema registry of this node is off, so it only shows "+
			"schemas"), "set registry.listen on each node, or use the registry that your serializers use")
	}
	return v.b.session().schemas, nil
}

func (v view) Audit() *audit.Log { return v.b.session().audit }

func (v view) ConfirmAccess(ctx context.Context) error {
	return v.b.session().kafka.Confirm(ctx, &acl.Client{}) // the admin server checks the credentials afterwards
}

func (v view) Security() api.Security { return v.b.session().clients.Security() }

func (v view) Disconnect(ctx context.Context, user string) (api.Disconnected, error) {
	closed, silent := v.b.session().clients.Disconnect(ctx, user)
	return api.Disconnected{Closed: closed, Silent: observe.NodeIDs(silent)}, nil
}

func (v view) Login(ctx context.Context, c admin.Credentials) (*acl.Client, error) {
	return v.b.session().clients.Login(ctx, c)
}

func (v view) May(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool {
	return v.b.session().clients.May(c, op, typ, name)
}

func (v view) Sees(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool {
	return v.b.session().kafka.Sees(c, op, typ, name)
}

func (v view) MissingPermission(c *acl.Client, key kmsg.Key, typ acl.Resource, name string) string {
	return v.b.session().kafka.MissingPermission(c, key, typ, name)
}

func (v view) Superuser(c *acl.Client) bool { return v.b.session().clients.Superuser(c) }

func (v view) LagHistory(ctx context.Context, group *string) api.LagHistory {
	return v.b.session().lag.History(ctx, group, v.b.opt.Wall())
}

func (v view) OpenSession(ctx context.Context, c admin.Credentials) (string, *acl.Client, error) {
	return v.b.session().clients.OpenSession(ctx, c)
}

func (v view) CloseSession(key string) { v.b.session().clients.CloseSession(key) }

// Source returns the data for the admin address.
func (b *Broker) Source() admin.Source { return view{b} }
