//go:build integration

package broker

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
	"chronik/internal/server/admin"
	"chronik/internal/server/auth"
	"chronik/test/lib/harness/inproc"
)

// lagScene is a cluster of four nodes with a superuser. Its clients have neither a login nor an ACL. Node 4 does not
// vote in the metadata, and has the only replica of the topic "t", so it could serve that topic alone.
type lagScene struct{ *trio }

func inLagScene(t *testing.T, test func(*testing.T, lagScene)) {
	inVirtualTime(t, 4, func(t *testing.T, trio *trio) {
		c := lagScene{trio}
		c.Start(1, 2, 3, 4)
		c.serving(1, 2, 3, 4)
		c.change(&metadata.CreateTopics{Topics: []metadata.NewTopic{{
			Name: "t", ID: metadata.NewTopicID(), Assignments: [][]ident.NodeID{{4}},
		}}})
		c.produce(0, 1)
		submit(t, c.parts(1), metadata.UserChange{Name: "admin", Superuser: new(true)})
		time.Sleep(10 * time.Second) // node 4 has the user, and a lease
		test(t, c)
	})
}

func (c lagScene) change(cmd metadata.Command) {
	c.t.Helper()
	_, err := c.parts(1).controller.Submit(c.t.Context(), cmd)
	testkit.NoErr(c.t, err)
}

func (c lagScene) turnACLsOn() {
	c.t.Helper()
	c.change(&metadata.SetACLMode{Mode: metadata.ACLOn, At: time.Now().UnixMilli()})
}

// partition cuts the connections between node 4 and other nodes, and returns the function that heals them.
func (c lagScene) partition(others ...int) (heal func()) {
	both := func(set func(from string, addrs ...string)) {
		for _, id := range others {
			set(c.Host(4), c.RaftAddr(id))
			set(c.Host(id), c.RaftAddr(4))
		}
	}
	both(c.env.Net.Cut)
	return func() { both(c.env.Net.Heal) }
}

// fetch reads the topic from node 4.
func (c lagScene) fetch() error {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxBytes = 4, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{
		Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}},
	}}
	resp, err := c.Request(4, req)
	if err != nil {
		return errConnectionEnded
	}
	return kerr.ErrorForCode(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode)
}

var errConnectionEnded = errors.New("the connection has ended")

func (c lagScene) wantFetch(when string, want error) {
	c.t.Helper()
	if err := c.fetch(); !errors.Is(err, want) {
		c.t.Errorf("%s: the fetch gets %v, want %v", when, err, want)
	}
}

func TestLaggingNodeAuthorizesNoChange(t *testing.T) { // rule A29
	inLagScene(t, func(t *testing.T, c lagScene) {
		deleteRecords := func() error {
			resp, err := c.Request(4, &kmsg.DeleteRecordsRequest{
				TimeoutMillis: 15_000, Topics: []kmsg.DeleteRecordsRequestTopic{{
					Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}},
				}},
			})
			testkit.NoErr(t, err)
			return kerr.ErrorForCode(resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode)
		}
		heal := c.partition(1, 2, 3)
		c.turnACLsOn()

		if err := deleteRecords(); !errors.Is(err, kerr.RequestTimedOut) {
			t.Errorf("DeleteRecords on the isolated node: %v", err)
		}
		refused, _ := errors.AsType[*inproc.StatusError](c.Post(4, "/v1/mirrors/m/delete", nil))
		if refused == nil || refused.Status != http.StatusServiceUnavailable {
			t.Errorf("the deletion of a mirror on the isolated node: %v", refused)
		}

		time.AfterFunc(time.Second, heal)
		resp, err := c.Request(4, &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}, TimeoutMillis: 15_000})
		testkit.NoErr(t, err)
		if code := resp.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode; code != kerr.TopicAuthorizationFailed.Code {
			t.Errorf("DeleteTopics while the node comes back: %v", kerr.ErrorForCode(code))
		}

		// These are the other refusals that the admin address answers itself.
		for path, method := range map[string]string{"/v1/topics/t/schemas": "GET", "/v1/mirrors/m/delete": "POST"} {
			refused, _ := errors.AsType[*inproc.StatusError](c.Do(method, 4, path, nil, nil))
			if refused == nil || refused.Status != http.StatusForbidden {
				t.Errorf("%s: %v", path, refused)
			}
		}
		if !strings.Contains(c.env.Logs(), `name="POST /v1/mirrors/m/delete" enforced=true by="not a superuser"`) {
			t.Error("the refusal of the mirror's deletion is not in the audit log")
		}
	})
}

func TestLeaseBoundsStaleACLs(t *testing.T) { // rule A30
	inLagScene(t, func(t *testing.T, c lagScene) {
		heal := c.partition(1, 2, 3)
		time.Sleep(20 * time.Second)
		c.wantFetch("during a short network partition", nil)
		c.turnACLsOn()
		time.Sleep(11 * time.Second)
		c.wantFetch("during a long one", errConnectionEnded)
		heal()
		time.Sleep(15 * time.Second)
		c.wantFetch("after it", kerr.TopicAuthorizationFailed)
	})
}

// Node 4 cannot read the metadata, but other nodes answer it. Its questions take the connections of node 1, because the
// cluster works around a single broken link.
func TestPeersRenewOnlyCurrentACLs(t *testing.T) { // rule A30
	inLagScene(t, func(t *testing.T, c lagScene) {
		c.partition(1, 2, 3)
		self := c.parts(4).self
		self.Sender = c.parts(1).self.Sender
		renew := auth.NewLease(&self).Job().Do

		c.change(&metadata.AllocateProducerIDs{Node: 1})
		time.Sleep(time.Second)
		if err := renew(t.Context()); err != nil {
			t.Errorf("after a change that is not about security: %v", err)
		}
		c.turnACLsOn()
		time.Sleep(time.Second)
		testkit.GoldenErr(t, "after a change of the ACL mode", renew(t.Context()), maskNode)
	})
}

func TestPartitionsOutliveTheMajorityOfTheMetadata(t *testing.T) { // rule A30
	inLagScene(t, func(_ *testing.T, c lagScene) {
		c.Crash(1, 2)
		time.Sleep(2 * time.Minute)
		c.wantFetch("with half of the nodes", nil)
	})
}

// An HTTP connection outlives its TLS handshake, and a request outlives the check of its password.
func TestHTTPCredentialsAreCheckedAgain(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, trio *trio) {
		c := lagScene{trio}
		c.Start(1)
		c.serving(1)
		s := c.parts(1)
		verifier := testkit.Must(sasl.NewVerifier(sasl.ScramSHA256, "right", sasl.GeneratedIterations))
		submit(t, s, metadata.UserChange{
			Name: "anna", Set: map[string]metadata.Verifier{sasl.ScramSHA256: metadata.Verifier(verifier)},
		})

		login := admin.Credentials{Listener: acl.RegistryListener, Basic: true, User: "anna", Password: "right"}
		anna := testkit.Must(s.clients.Login(t.Context(), login))
		submit(t, s, metadata.UserChange{Name: "anna", Delete: true})
		if err := s.admin.Permissions.Confirm(t.Context(), anna); !errors.Is(err, acl.ErrCredentialsRevoked) {
			t.Errorf("a change of the deleted user: %v", err)
		}
		_, err := s.clients.Login(t.Context(), login)
		if err == nil || !strings.Contains(c.env.Logs(), "mechanism=PLAIN addr=local listener=registry") {
			t.Errorf("the failed login is not recorded with its listener: %v", err)
		}

		c.change(&metadata.RevokeCertificates{Serials: []string{"ab"}})
		_, err = s.clients.Login(t.Context(), admin.Credentials{CertUser: "billing", Certificate: "ab"})
		if !errors.Is(err, acl.ErrCredentialsRevoked) {
			t.Errorf("a request with a revoked certificate: %v", err)
		}
	})
}
