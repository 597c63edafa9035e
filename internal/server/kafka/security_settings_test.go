package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// alterCluster returns a request that changes one setting of the whole cluster.
func alterCluster(name string, op metadata.ConfigOp, value string) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType = kmsg.ConfigResourceTypeBroker
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{
		{Name: name, Op: kmsg.IncrementalAlterConfigOp(op), Value: &value},
	}
	req.Resources = append(req.Resources, r)
	return req
}

// The first superuser, the ACL mode and the list of superusers are set with the requests of Kafka's tools. A9: before
// the mode is "on", strangers cannot do that, and only superusers change superusers.
func TestSecuritySettings(t *testing.T) {
	h, f := newHandler(t)
	may := right{acl.Alter, acl.Cluster}.acl()
	may.Principal = "User:manager"
	f.apply(&metadata.AlterACLs{Create: []acl.ACL{may}})
	stranger, manager := &acl.Client{}, &acl.Client{User: "manager"}
	for i, c := range []struct {
		by    *acl.Client
		name  string
		op    metadata.ConfigOp
		value string
		want  *kerr.Error
	}{
		{stranger, settingSuperusers, metadata.OpAppend, "User:stranger", kerr.SecurityDisabled},
		{localClient, settingACLMode, metadata.OpSet, "on", kerr.InvalidRequest}, // no superuser yet
		{localClient, settingSuperusers, metadata.OpAppend, "admin", kerr.InvalidConfig},
		{localClient, settingSuperusers, metadata.OpAppend, "User:admin", nil},
		{stranger, settingACLMode, metadata.OpSet, "audit", kerr.SecurityDisabled},
		{adminClient, settingACLMode, metadata.OpSet, "sometimes", kerr.InvalidConfig},
		{adminClient, settingACLMode, metadata.OpSet, "On", nil},
		{manager, settingSuperusers, metadata.OpAppend, "User:manager", kerr.ClusterAuthorizationFailed},
		{stranger, settingACLMode, metadata.OpSet, "off", kerr.ClusterAuthorizationFailed},
		{adminClient, settingSuperusers, metadata.OpSet, "User:b; User:c;", nil},
		// no superuser any more
		{adminClient, settingSuperusers, metadata.OpSubtract, "User:b", kerr.ClusterAuthorizationFailed},
		{localClient, settingSuperusers, metadata.OpSubtract, "User:b", nil},
		{localClient, settingSuperusers, metadata.OpDelete, "", kerr.InvalidRequest}, // the last one
		{manager, settingACLMode, metadata.OpDelete, "", nil},
	} {
		resp := as[*kmsg.IncrementalAlterConfigsResponse](t, h, c.by, alterCluster(c.name, c.op, c.value))
		if got := resp.Resources[0]; (got.ErrorCode != 0 && c.want == nil) ||
			(c.want != nil && got.ErrorCode != c.want.Code) {
			t.Errorf("%d: %s to %q by %s: %v, want %v", i, c.name, c.value, c.by.Principal(),
				kerr.ErrorForCode(got.ErrorCode), c.want)
		}
	}
	s := f.Image().Security()
	if s.Mode != metadata.ACLOff || !s.Superuser("User:c") || s.Superuser("User:b") || s.Superuser("User:admin") {
		t.Errorf("%+v", s)
	}
	mixed := alterCluster(settingACLMode, metadata.OpSet, "off")
	mixed.Resources[0].Configs = append(mixed.Resources[0].Configs,
		kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "log.retention.ms", Value: ptr("1000")})
	wantCode(t, "with other settings",
		as[*kmsg.IncrementalAlterConfigsResponse](t, h, localClient, mixed).Resources[0].ErrorCode, kerr.InvalidRequest)
}

func TestShownSecuritySettings(t *testing.T) {
	h, f := newHandler(t)
	shown := func(c *acl.Client) map[string]string {
		req := kmsg.NewPtrDescribeConfigsRequest()
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType = kmsg.ConfigResourceTypeBroker
		req.Resources = append(req.Resources, r)
		values := map[string]string{}
		for _, c := range as[*kmsg.DescribeConfigsResponse](t, h, c, req).Resources[0].Configs {
			values[c.Name] = *c.Value
		}
		return values
	}
	if got := shown(localClient); len(got) != 0 {
		t.Errorf("a cluster without users has %v", got)
	}
	f.secure(metadata.ACLOff)
	if got := shown(&acl.Client{}); len(got) != 0 {
		t.Errorf("a stranger sees %v", got)
	}
	f.secure(metadata.ACLAudit)
	if got := shown(adminClient); got[settingACLMode] != "audit" || got[settingSuperusers] != "User:admin" {
		t.Errorf("%v", got)
	}
}
