package kafka

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

func init() {
	on(func(int16) kmsg.Request {
		return &kafkaext.CheckDeletionRequest{Topics: []string{"orders"}}
	}, func(t *testing.T, _ int16, resp *kafkaext.CheckDeletionResponse) {
		wantCode(t, "a handler without a check", resp.ErrorCode, kerr.UnsupportedVersion)
	})
	requirements = append(requirements, tested{key: kafkaext.CheckDeletion})
}

func TestOnlyPermittedDeletionsAreChecked(t *testing.T) {
	topics := kafkaext.CheckDeletionRequest{Topics: []string{"orders"}}
	offsets := kafkaext.CheckDeletionRequest{Groups: []string{"jobs"}, Topics: []string{"orders"}}
	for _, c := range []struct {
		right right
		req   kafkaext.CheckDeletionRequest
		want  string
	}{
		{right{acl.Read, acl.Topic}, topics, ""},
		{right{acl.Delete, acl.Topic}, topics, "[] [orders] false"},
		{right{acl.All, acl.Cluster}, topics, "[] [orders] false"},
		{right{acl.Delete, acl.Topic}, offsets, ""},
		{right{acl.Delete, acl.Group}, offsets, "[jobs] [orders] true"},
	} {
		_, f := newHandler(t)
		prepare(t, f)
		f.secure(metadata.ACLOn)
		f.allow(c.right)
		checked := ""
		h := handlerOver(f, Options{CheckDeletion: func(
			_ context.Context, _ *acl.Client, req *kafkaext.CheckDeletionRequest, hides func(string) bool,
		) (map[string]error, error) {
			checked = fmt.Sprint(req.Groups, req.Topics, hides == nil || !hides("jobs"))
			return nil, nil
		}})

		wantCode(t, "the check", as[*kafkaext.CheckDeletionResponse](t, h, userClient, &c.req).ErrorCode, nil)
		if checked != c.want {
			t.Errorf("with %v, the check of %+v gets %q, want %q", c.right, c.req, checked, c.want)
		}
	}
}
