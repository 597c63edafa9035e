package kafka

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
	"chronik/internal/storage/partition"
)

// upsertion sets a password, salted as clients do it.
func upsertion(
	t testing.TB, user string, mechanism int8, iterations int,
) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
	t.Helper()
	salted, salt, err := sasl.SaltPassword(scramMechanisms[min(max(mechanism, 1), 2)], "secret of "+user, iterations)
	if err != nil {
		t.Fatal(err)
	}
	return kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		Name: user, Mechanism: mechanism, Iterations: int32(iterations), Salt: salt, SaltedPassword: salted,
	}
}

func alterUsersOf(
	deletions []kmsg.AlterUserSCRAMCredentialsRequestDeletion,
	upsertions ...kmsg.AlterUserSCRAMCredentialsRequestUpsertion,
) *kmsg.AlterUserSCRAMCredentialsRequest {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	req.Deletions, req.Upsertions = deletions, upsertions
	return req
}

// describeUsers asks for these users, or for all.
func describeUsers(names ...string) *kmsg.DescribeUserSCRAMCredentialsRequest {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, n := range names {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: n})
	}
	return req
}

// These are the requests of a client without a login in a cluster without users.
func init() {
	on(func(int16) kmsg.Request { return describeUsers() },
		func(t *testing.T, _ int16, resp *kmsg.DescribeUserSCRAMCredentialsResponse) {
			wantCode(t, "users", resp.ErrorCode, nil)
			if len(resp.Results) != 0 {
				t.Errorf("a cluster without security has users: %+v", resp.Results)
			}
		})
	on(func(int16) kmsg.Request {
		return alterUsersOf([]kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "a", Mechanism: 1}})
	}, func(t *testing.T, _ int16, resp *kmsg.AlterUserSCRAMCredentialsResponse) {
		wantCode(t, "a password without TLS", resp.Results[0].ErrorCode, kerr.InvalidRequest)
	})
}

// A8: a request with a salted password is accepted only over TLS or from a local client, and the metadata gets neither
// the password nor the salted password.
func TestPasswordsNeedTLS(t *testing.T) {
	h, f := newHandler(t)
	f.secure(metadata.ACLOff)
	up := upsertion(t, "a", 1, 4096)
	for _, tc := range []struct {
		client *acl.Client
		want   *kerr.Error
	}{
		{adminClient, kerr.InvalidRequest},
		{&acl.Client{User: "admin", TLS: true}, nil},
		{localClient, nil},
		{&acl.Client{TLS: true}, kerr.SecurityDisabled}, // A9
	} {
		resp := as[*kmsg.AlterUserSCRAMCredentialsResponse](t, h, tc.client, alterUsersOf(nil, up))
		wantCode(t, "password", resp.Results[0].ErrorCode, tc.want)
		if tc.want == kerr.InvalidRequest && !strings.Contains(*resp.Results[0].ErrorMessage, "TLS") {
			t.Errorf("%s", *resp.Results[0].ErrorMessage)
		}
	}
	v := f.Image().Security().Users["a"].Verifiers[sasl.ScramSHA256]
	if bytes.Equal(v.StoredKey, up.SaltedPassword) || bytes.Equal(v.ServerKey, up.SaltedPassword) ||
		!bytes.Equal(v.Salt, up.Salt) {
		t.Errorf("stored: %+v", v)
	}
	var image bytes.Buffer
	if _, err := f.Image().WriteTo(&image); err != nil || bytes.Contains(image.Bytes(), []byte("secret of a")) {
		t.Errorf("%v: %s", err, image.Bytes())
	}
}

func TestAlterUsers(t *testing.T) {
	h, f := newHandler(t)
	f.secure(metadata.ACLOn)
	may := right{acl.Alter, acl.Cluster}.acl()
	may.Principal = "User:manager"
	f.apply(&metadata.AlterACLs{Create: []acl.ACL{may}})
	up := func(user string, mechanism int8, iterations int) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
		return upsertion(t, user, mechanism, iterations)
	}
	resp := as[*kmsg.AlterUserSCRAMCredentialsResponse](t, h, &acl.Client{User: "manager", TLS: true}, alterUsersOf(
		[]kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "missing", Mechanism: 1}, {Name: "both", Mechanism: 2}},
		up("both", 2, 4096), up("two", 1, 4096), up("two", 2, 8192), up("few", 1, 4095), up("many", 1, 16385),
		up("twice", 1, 4096), up("twice", 1, 4096),
		up("unknown", 3, 4096), up("", 1, 4096), up("admin", 1, 4096),
	))
	want := map[string]*kerr.Error{
		"missing": kerr.ResourceNotFound, "both": kerr.DuplicateResource, "two": nil,
		"few": kerr.UnacceptableCredential, "many": kerr.UnacceptableCredential,
		"twice": kerr.DuplicateResource, "unknown": kerr.UnsupportedSaslMechanism, "": kerr.UnacceptableCredential,
		"admin": kerr.ClusterAuthorizationFailed,
	}
	if len(resp.Results) != len(want) {
		t.Errorf("%d results for %d users", len(resp.Results), len(want))
	}
	for _, r := range resp.Results {
		wantCode(t, r.User, r.ErrorCode, want[r.User])
	}
}

// An import stores the keys as they are, and takes no name that exists unless it may.
func TestImportedVerifiers(t *testing.T) {
	h, f := newHandler(t)
	f.secure(metadata.ACLOn)
	stored, server := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	for i, c := range []struct {
		bits int8
		keys []byte
		ok   bool
	}{
		{sasl.NewUserBit, stored, false},
		{sasl.NewUserBit, append(server, stored...), true},
		{0, append(stored, server...), true},
		{sasl.NewUserBit, append(server, stored...), false},
	} {
		up := upsertion(t, "a", 1, 4096)
		up.Mechanism, up.SaltedPassword = 1|sasl.KeysBit|c.bits, c.keys
		resp := as[*kmsg.AlterUserSCRAMCredentialsResponse](t, h, localClient, alterUsersOf(nil, up))
		if r := resp.Results[0]; (r.ErrorCode == 0) != c.ok {
			t.Errorf("request %d: %+v", i, r)
		}
	}
	v := f.Image().Security().Users["a"].Verifiers[sasl.ScramSHA256]
	if !bytes.Equal(v.StoredKey, stored) || !bytes.Equal(v.ServerKey, server) {
		t.Errorf("stored: %+v", v)
	}
}

func TestDescribeUsers(t *testing.T) {
	h, f := newHandler(t)
	f.secure(metadata.ACLOn)
	f.apply(&metadata.AlterUsers{Users: []metadata.UserChange{{Name: "certificate", Superuser: ptr(true)}}})
	all := as[*kmsg.DescribeUserSCRAMCredentialsResponse](t, h, adminClient, describeUsers())
	if len(all.Results) != 1 || all.Results[0].User != "admin" || len(all.Results[0].CredentialInfos) != 1 ||
		all.Results[0].CredentialInfos[0].Iterations != 4096 {
		t.Errorf("%+v", all)
	}
	some := as[*kmsg.DescribeUserSCRAMCredentialsResponse](t, h, adminClient,
		describeUsers("admin", "certificate", "x", "y", "x"))
	want := []*kerr.Error{nil, kerr.ResourceNotFound, kerr.DuplicateResource, kerr.ResourceNotFound}
	if len(some.Results) != len(want) {
		t.Fatalf("%+v", some)
	}
	for i, r := range some.Results {
		wantCode(t, r.User, r.ErrorCode, want[i])
	}
}

// TestUsersAreRefusedOneByOne: librdkafka crashes if the whole response has an error, and needs a text for each one.
func TestUsersAreRefusedOneByOne(t *testing.T) {
	h, f := newHandler(t)
	stranger := &acl.Client{User: "a"}
	for _, step := range []struct {
		name    string
		prepare func()
		client  *acl.Client
		want    *kerr.Error // for each user
	}{
		{"no security", func() {}, stranger, kerr.ResourceNotFound},
		{"ACLs off", func() { f.secure(metadata.ACLOff) }, stranger, kerr.SecurityDisabled},
		{"ACLs on", func() { f.secure(metadata.ACLOn) }, stranger, kerr.ClusterAuthorizationFailed},
		{"no metadata", func() { f.readErr = partition.ErrNotLeader }, adminClient, kerr.RequestTimedOut},
	} {
		step.prepare()
		for _, asked := range [][]string{{"x", "y"}, nil} {
			resp := as[*kmsg.DescribeUserSCRAMCredentialsResponse](t, h, step.client, describeUsers(asked...))
			wantCode(t, step.name, resp.ErrorCode, nil)
			names := asked
			if asked == nil && step.want != kerr.ResourceNotFound {
				names = []string{allUsers}
			}
			if len(resp.Results) != len(names) {
				t.Fatalf("%s: asked for %q, got %+v", step.name, asked, resp.Results)
			}
			for i, r := range resp.Results {
				wantCode(t, step.name, r.ErrorCode, step.want)
				if r.User != names[i] || r.ErrorMessage == nil || *r.ErrorMessage == "" {
					t.Errorf("%s: user %q has the error text %v", step.name, r.User, r.ErrorMessage)
				}
			}
		}
	}
}

// A4: the connections of a deleted user are closed before the answer, which names the nodes that did not answer. A new
// password closes no connection.
func TestDeletedUserIsDisconnected(t *testing.T) {
	h, f := newHandler(t)
	f.secure(metadata.ACLOn)
	f.silent = []int32{3}
	first, second := kmsg.AlterUserSCRAMCredentialsRequestDeletion{
		Name:      "a",
		Mechanism: 1,
	}, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: "a", Mechanism: 2}
	for _, tc := range []struct {
		req  *kmsg.AlterUserSCRAMCredentialsRequest
		gone bool
	}{
		{alterUsersOf(nil, byTool(t, "a", 1), byTool(t, "a", 2)), false},
		{alterUsersOf([]kmsg.AlterUserSCRAMCredentialsRequestDeletion{first}), false},
		{alterUsersOf([]kmsg.AlterUserSCRAMCredentialsRequestDeletion{second}), true},
	} {
		r := as[*kmsg.AlterUserSCRAMCredentialsResponse](t, h, localClient, tc.req).Results[0]
		wantCode(t, "change", r.ErrorCode, nil)
		if got := r.ErrorMessage != nil && strings.Contains(*r.ErrorMessage, "[3]"); got != tc.gone ||
			slices.Contains(f.disconnected, "a") != tc.gone {
			t.Errorf("the user is gone: %v; disconnected %v, %v", tc.gone, f.disconnected, r.ErrorMessage)
		}
	}
}

// byTool returns an upsertion with the longer salt of Kafka's tools.
func byTool(t *testing.T, user string, mechanism int8) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
	up := upsertion(t, user, mechanism, 4096)
	up.Salt = append(up.Salt, "of a tool"...)
	return up
}

func deletion(user string, mechanism int8) []kmsg.AlterUserSCRAMCredentialsRequestDeletion {
	return []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: user, Mechanism: mechanism}}
}

// Rule A42.
func TestOldPasswordEndsForBothMechanisms(t *testing.T) {
	type requests = []*kmsg.AlterUserSCRAMCredentialsRequest
	own := alterUsersOf(nil, upsertion(t, "a", 1, 4096), upsertion(t, "a", 2, 4096))
	set256, set512 := alterUsersOf(nil, byTool(t, "a", 1)), alterUsersOf(nil, byTool(t, "a", 2))
	for name, c := range map[string]struct {
		requests requests
		want     []string
	}{
		"set again":         {requests{own, own}, []string{sasl.ScramSHA256, sasl.ScramSHA512}},
		"one changed":       {requests{own, set512}, []string{sasl.ScramSHA512}},
		"the other changed": {requests{own, set256}, []string{sasl.ScramSHA256}},
		"both changed":      {requests{own, set256, set512}, []string{sasl.ScramSHA256, sasl.ScramSHA512}},
		"one deleted":       {requests{own, alterUsersOf(deletion("a", 2))}, nil},
		"a tool's changed":  {requests{set256, set512, set256}, []string{sasl.ScramSHA256, sasl.ScramSHA512}},
		"a tool's deleted":  {requests{set256, set512, alterUsersOf(deletion("a", 2))}, []string{sasl.ScramSHA256}},
	} {
		h, f := newHandler(t)
		for _, req := range c.requests {
			resp := as[*kmsg.AlterUserSCRAMCredentialsResponse](t, h, localClient, req)
			wantCode(t, name, resp.Results[0].ErrorCode, nil)
		}
		var got []string
		if u := f.Image().Security().Users["a"]; u != nil {
			got = slices.Sorted(maps.Keys(u.Verifiers))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the user has %v, want %v", name, got, c.want)
		}
	}
}

// Rule A43. Below its cluster version, the command has no field that release 0.10 lacks.
func TestDeletedUserLosesItsACLs(t *testing.T) {
	for version, dropped := range map[feature.Version]bool{feature.V010: false, feature.V011: true} {
		h, f := newHandler(t)
		f.apply(&metadata.SetClusterVersion{Version: version, Nodes: f.Image().Nodes()})
		allowed := right{acl.Read, acl.Topic}.acl()
		denied, ofGroup, ofCertificate := allowed, allowed, allowed
		denied.Permission, ofGroup.Principal, ofCertificate.Principal = acl.Deny, "Group:u", "User:CN=u"
		f.apply(&metadata.AlterACLs{Create: []acl.ACL{allowed, denied, ofGroup, ofCertificate}})

		for i, req := range []kmsg.Request{
			alterUsersOf(nil, byTool(t, "u", 1), byTool(t, "u", 2)),
			alterUsersOf(deletion("u", 1)), alterUsersOf(deletion("u", 2)),
		} {
			resp := as[*kmsg.AlterUserSCRAMCredentialsResponse](t, h, localClient, req)
			wantCode(t, "alter", resp.Results[0].ErrorCode, nil)

			want := []acl.ACL{denied, ofGroup, ofCertificate}
			if !dropped || i < 2 {
				want = append(want, allowed)
			}
			slices.SortFunc(want, func(a, b acl.ACL) int { return a.Compare(&b) })
			if got := f.Image().Security().Rules.ACLs(); !slices.Equal(got, want) {
				t.Errorf("version %d, request %d: the ACLs are %v", version, i, got)
			}
		}
	}
}
