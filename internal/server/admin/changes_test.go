package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/storage/partition"
)

// auditedNode is a node with logins. The user "root" has all permissions until a test takes them away.
type auditedNode struct {
	fake
	rights   rights
	confirm  func() error
	drainErr error
	log      *audit.Log
	lines    bytes.Buffer
}

func newAuditedNode(t *testing.T) *auditedNode {
	n := &auditedNode{fake: fake{t}, rights: rights{"root": "alter superuser"}, confirm: func() error { return nil }}
	n.log = audit.New(slog.New(slog.NewTextHandler(&n.lines, nil)))
	t.Cleanup(n.log.Close)
	return n
}

func (n *auditedNode) Audit() *audit.Log                          { return n.log }
func (n *auditedNode) Confirm(context.Context, *acl.Client) error { return n.confirm() }

func (n *auditedNode) Drain(context.Context, int32, bool, bool) (api.Plan, error) {
	return api.Plan{}, n.drainErr
}

func (n *auditedNode) ask(ctx context.Context, method, path string) int {
	opt := optionsOf(n)
	opt.Access = n.rights
	path = strings.NewReplacer("{node}", "3", "{user}", "u", "{topic}", "orders", "{mirror}", "m").Replace(path)
	r, w := httptest.NewRequestWithContext(ctx, method, "https://localhost"+path, nil), httptest.NewRecorder()
	r.SetBasicAuth("root", "right")
	opt.server().http.Handler.ServeHTTP(w, r)
	return w.Code
}

// eachChange runs a test for each POST operation, so a new one joins by itself.
func eachChange(t *testing.T, test func(*testing.T, *auditedNode, *adminapi.Operation)) {
	// The registry confirms and audits its own writes.
	noChanges := []string{
		"LogIn", "BeginSingleSignOn", "FinishSingleSignOn", "LogOut", "CheckMirror", "VerifyMirror", "WriteRegistry",
		"ExplainToken",
	}
	for _, op := range adminapi.Operations() {
		if op.Method == http.MethodPost && !slices.Contains(noChanges, op.Name) {
			t.Run(op.Name, func(t *testing.T) { test(t, newAuditedNode(t), op) })
		}
	}
}

func TestEveryChangeIsAudited(t *testing.T) { // rule A31
	eachChange(t, func(t *testing.T, n *auditedNode, op *adminapi.Operation) {
		if op.DryRunPath != "" {
			n.ask(t.Context(), op.Method, op.DryRunPath)
		}
		status := n.ask(t.Context(), op.Method, op.Path)
		outcome := map[int]string{2: "done", 4: "failed", 5: "unknown"}[status/100]
		line := fmt.Sprintf(`^.* audit=true principal=User:root .* operation=%s resource=\w+ name=.+ outcome=%s `+
			`change="POST /v1/.*\n$`, op.Name, outcome)
		if !regexp.MustCompile(line).Match(n.lines.Bytes()) {
			t.Errorf("after the status %d, the log has:\n%s", status, n.lines.String())
		}
	})
}

func TestOutcomeOfAChange(t *testing.T) {
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	refused := api.Errorf(api.ErrRefused, "too few nodes")
	for _, c := range []struct {
		ctx         context.Context
		query, want string
		err         error
	}{
		{t.Context(), "", `resource=Node name=3 outcome=done change="POST /v1/cluster/nodes/3/drain"`, nil},
		{t.Context(), "?dry_run=true", "", nil},
		{t.Context(), "", `outcome=failed change="POST /v1/cluster/nodes/3/drain" reason="too few nodes"`, refused},
		{t.Context(), "", "outcome=unknown", errors.New("no answer")},
		{t.Context(), "", "outcome=unknown", api.Mark(partition.ErrTimeout, api.ErrRefused)},
		{gone, "", "outcome=unknown", refused},
	} {
		n := newAuditedNode(t)
		n.drainErr = c.err
		n.ask(c.ctx, http.MethodPost, "/v1/cluster/nodes/3/drain"+c.query)
		if got := n.lines.String(); !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("after %v, the log has %q, want %q", c.err, got, c.want)
		}
	}
}

func TestStaleStateAuthorizesNoChange(t *testing.T) { // rule A29
	eachChange(t, func(t *testing.T, n *auditedNode, op *adminapi.Operation) {
		n.confirm = func() error { return errors.New("no majority") }
		status := n.ask(t.Context(), op.Method, op.Path)
		served := n.lines.Len() > 0
		// InitCluster changes something only where no metadata exists.
		if served != (op.Name == "SetLogLevel" || op.Name == "InitCluster") || (!served && status != http.StatusServiceUnavailable) {
			t.Errorf("without a majority, the status is %d, and the log has %q", status, n.lines.String())
		}

		n.confirm = func() error {
			clear(n.rights)
			return nil
		}
		status = n.ask(t.Context(), op.Method, op.Path)
		if op.Needs != adminapi.NeedsACLs && status != http.StatusForbidden { // with ACLs, its Kafka requests fail
			t.Errorf("after a revocation that the node had missed, the status is %d", status)
		}
	})
}

func TestRefusalsOfNonSuperusersAreRecorded(t *testing.T) {
	for _, op := range adminapi.Operations() {
		if op.Needs != adminapi.NeedsSuperuser && op.Needs != adminapi.NeedsAdministrator {
			continue
		}
		n := newAuditedNode(t)
		clear(n.rights)
		n.ask(t.Context(), op.Method, op.Path)
		if got := n.lines.String(); !strings.Contains(got, "msg=refused audit=true principal=User:root") {
			t.Errorf("%s: the log has %q", op.Name, got)
		}
	}
}
