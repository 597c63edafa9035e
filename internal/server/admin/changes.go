package admin

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"reflect"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/storage/partition"
)

const (
	// confirmWait outlasts an election of the metadata's leader.
	confirmWait = 10 * time.Second
	// optionalConfirmWait is confirmWait for a change that goes on without a majority.
	optionalConfirmWait = time.Second
)

// protectChange is protect for an operation that changes something. Each such route passes here, so none can be
// authorized by stale users or ACLs (rule A29), or lack its audit line (rule A31).
func (a *nodeAPI) protectChange(empty adminapi.AnyRequest, serve http.HandlerFunc) http.HandlerFunc {
	op := adminapi.OperationOf(empty)
	dryRun := a.protect(op.Needs, serve)
	return func(w http.ResponseWriter, r *http.Request) {
		if isDryRun(r, empty) {
			dryRun(w, r)
			return
		}

		// This comes before the authentication, which also reads the metadata. Its error comes after it, so that a
		// client without the permission learns nothing about the cluster.
		unconfirmed := a.confirmAccess(r.Context(), op)
		if r = a.authorizeChange(w, r, op); r == nil {
			return
		}
		if unconfirmed != nil {
			refuse(w, unconfirmed.Error(), http.StatusServiceUnavailable)
			return
		}

		result := &resultWriter{ResponseWriter: w}
		defer func() { a.auditChange(r, op, result) }() // also after a panic
		serve(result, r)
	}
}

// authorizeChange is authorize, but also accepts a node if the operation does.
func (a *nodeAPI) authorizeChange(w http.ResponseWriter, r *http.Request, op *adminapi.Operation) *http.Request {
	isNode := a.server.opt.IsNode
	if !op.AcceptsNodes || r.TLS == nil || isNode == nil || !isNode(r.TLS.PeerCertificates) {
		return a.authorize(w, r, op.Needs)
	}

	by := a.guard.credentials(r)
	node := &acl.Client{Listener: by.Listener, Addr: by.Addr, TLS: true, User: by.CertUser, Certificate: by.Certificate}
	return r.WithContext(context.WithValue(r.Context(), userKey{}, node))
}

func isDryRun(r *http.Request, empty adminapi.AnyRequest) bool {
	req := reflect.New(reflect.TypeOf(empty))
	_ = adminapi.Parse(r, req.Interface()) // the handler parses it again, and answers the error
	return adminapi.IsDryRun(req.Elem().Interface().(adminapi.AnyRequest))
}

// confirmAccess waits until the users and ACLs that decide about an operation are current.
func (a *nodeAPI) confirmAccess(ctx context.Context, op *adminapi.Operation) error {
	// Without logins, only the routes of mirrors read the ACL mode here. The others are open to all, or send Kafka
	// requests, which are confirmed where they are served.
	if a.node.Access == nil && op.Needs != adminapi.NeedsAdministrator {
		return nil
	}

	wait := confirmWait
	if op.MajorityOptional {
		wait = optionalConfirmWait
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	anybody := &acl.Client{} // the credentials are checked afterwards
	if err := a.node.Permissions.Confirm(ctx, anybody); err != nil && !op.MajorityOptional {
		return err
	}
	return nil
}

// resultWriter notes how a change has ended.
type resultWriter struct {
	http.ResponseWriter
	status int    // 0 before the response
	reason string // the first line of an error's text
	// rejected: the response has the status 200, but says that nothing was changed.
	rejected bool
	// indefinite: the error leaves the outcome open, whatever its status is.
	indefinite bool
}

// WriteHeader implements http.ResponseWriter.
func (w *resultWriter) WriteHeader(status int) {
	w.status = cmp.Or(w.status, status)
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *resultWriter) Write(b []byte) (int, error) {
	w.status = cmp.Or(w.status, http.StatusOK)
	if w.status >= http.StatusBadRequest && w.reason == "" {
		w.reason, _, _ = strings.Cut(string(b), "\n")
	}
	return w.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController.
func (w *resultWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// noteResult tells the audit line of a change what the status of its response does not show.
func noteResult(w http.ResponseWriter, answer any, err error) {
	result, isChange := w.(*resultWriter)
	if !isChange {
		return
	}
	if plan, isPlan := answer.(api.MirrorPlan); isPlan && err == nil && !plan.Done {
		result.rejected, result.reason = true, "the plan of the mirror has problems"
	}
	if outdated, ok := errors.AsType[*adminapi.Outdated](err); ok {
		result.reason = outdated.Message // the response may have parts of records
	}
	result.indefinite = errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) ||
		errors.Is(err, partition.ErrTimeout) || errors.Is(err, partition.ErrLeadershipLost)
}

func (w *resultWriter) outcome(ctx context.Context) audit.Outcome {
	switch {
	case w.rejected:
		return audit.Failed
	case w.status != 0 && w.status < http.StatusBadRequest:
		return audit.Done
	case w.status == 0, w.status >= http.StatusInternalServerError, w.indefinite, ctx.Err() != nil:
		return audit.Unknown
	}
	return audit.Failed
}

func (a *nodeAPI) auditChange(r *http.Request, op *adminapi.Operation, result *resultWriter) {
	change := audit.Change{
		Operation: op.Name, Text: r.Method + " " + r.URL.RequestURI(), Outcome: result.outcome(r.Context()),
		Reason: result.reason, Frequent: op.Frequent,
	}
	change.Resource, change.Name = resourceOf(r)
	if op.Frequent || op.HasBody() { // its parameters differ each time, or may repeat a part of the body
		change.Text = r.Method + " " + r.URL.EscapedPath()
	}

	// Without logins, some permissions need no user.
	by := cmp.Or(userOf(r.Context()), &acl.Client{Listener: acl.MainListener, Addr: addrOf(r)})
	a.node.Audit.Changed(by, change)
}

// resourceParams are the parameters that name what a request changes. The first one that it has counts.
var resourceParams = []struct {
	name     string
	resource audit.Resource
}{
	{"mirror", audit.Mirror},
	{"group", audit.Group},
	{"topic", audit.Topic},
	{"transactional_id", audit.TransactionalID},
	{"user", audit.User},
	{"node", audit.Node},
}

func resourceOf(r *http.Request) (audit.Resource, string) {
	query := r.URL.Query()
	for _, p := range resourceParams {
		if name := cmp.Or(r.PathValue(p.name), strings.Join(query[p.name], ",")); name != "" {
			return p.resource, name
		}
	}
	return audit.Cluster, ""
}
