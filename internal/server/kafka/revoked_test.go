package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// TestRevokedCertificates checks that only superusers and local clients revoke certificates before the ACL mode is "on"
// (A9), and that a revoked one stays revoked.
func TestRevokedCertificates(t *testing.T) {
	h, f := newHandler(t)
	for i, c := range []struct {
		by    *acl.Client
		op    metadata.ConfigOp
		value string
		want  *kerr.Error
	}{
		{&acl.Client{}, metadata.OpAppend, "ff", kerr.SecurityDisabled},
		{localClient, metadata.OpAppend, "not a number", kerr.InvalidRequest},
		{localClient, metadata.OpAppend, "ff, 1a", nil},
		{localClient, metadata.OpSubtract, "ff", kerr.InvalidConfig},
		{localClient, metadata.OpSet, "", kerr.InvalidConfig},
	} {
		resp := as[*kmsg.IncrementalAlterConfigsResponse](t, h, c.by, alterCluster(settingRevoked, c.op, c.value))
		if got := resp.Resources[0]; (got.ErrorCode != 0 && c.want == nil) ||
			(c.want != nil && got.ErrorCode != c.want.Code) {
			t.Errorf("%d: %q: %v, want %v", i, c.value, kerr.ErrorForCode(got.ErrorCode), c.want)
		}
	}
	if got := revoked(f.Image().Security()); got != "1a,ff" {
		t.Errorf("revoked: %q", got)
	}
}

// TestRevocationEndsItsOwnConnection checks a node that asks with a certificate which it revokes: it does not get the
// answer.
func TestRevocationEndsItsOwnConnection(t *testing.T) {
	h, f := newHandler(t)
	f.secure(metadata.ACLOn)
	for _, by := range []*acl.Client{localClient, adminClient} {
		for lost, want := range map[int]*kerr.Error{1: nil, 2: nil, 3: kerr.RequestTimedOut} {
			f.lostAnswers = lost
			resp := as[*kmsg.IncrementalAlterConfigsResponse](t, h, by,
				alterCluster(settingRevoked, metadata.OpAppend, "ff"))
			wantCode(t, by.User+" revokes", resp.Resources[0].ErrorCode, want)
		}
	}
}
