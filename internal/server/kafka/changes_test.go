package kafka

import (
	"bytes"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/storage/partition"
)

// changeScene is a secured node on which the user "u" is a superuser with a password.
type changeScene struct {
	t     *testing.T
	f     *fakeCluster
	h     *Handler
	lines bytes.Buffer
	req   kmsg.Request
}

var passwordClient = &acl.Client{Listener: acl.MainListener, User: "u", Password: true, TLS: true}

func newChangeScene(t *testing.T) *changeScene {
	s := &changeScene{t: t, f: newFakeCluster(t)}
	prepare(t, s.f)
	s.f.secure(metadata.ACLOn)
	password := s.f.Image().Security().Users["admin"].Verifiers
	s.f.apply(&metadata.AlterUsers{Users: []metadata.UserChange{
		{Name: "u", Superuser: ptr(true), Set: password}, {Name: "a", Set: password},
	}})
	log := audit.New(slog.New(slog.NewTextHandler(&s.lines, nil)))
	t.Cleanup(log.Close)
	s.h = handlerOver(s.f, Options{Audit: log})
	return s
}

// effectiveRequests replaces the requests of calls that change nothing.
var effectiveRequests = map[kmsg.Key]func(*changeScene) kmsg.Request{
	kmsg.DeleteACLs: func(s *changeScene) kmsg.Request {
		s.f.apply(&metadata.AlterACLs{Create: []acl.ACL{readACL("a", "x")}})
		req := calls[kmsg.DeleteACLs].req(3).(*kmsg.DeleteACLsRequest)
		req.Filters[0].ResourcePatternType = kmsg.ACLResourcePatternTypeAny
		return req
	},
	kmsg.AlterPartitionAssignments: func(*changeScene) kmsg.Request { return reassign("orders", 0, []int32{1, 2}) },
	kmsg.UnregisterBroker: func(s *changeScene) kmsg.Request {
		s.f.apply(&metadata.RegisterBroker{
			Node: 4, DirectoryID: fakeStore(4), KafkaHost: "node-4", KafkaPort: 9095, RaftAddr: "r", AdminAddr: "a",
		})
		return &kmsg.UnregisterBrokerRequest{BrokerID: 4}
	},
	kmsg.DeleteShareGroupOffsets: func(s *changeScene) kmsg.Request {
		as[kmsg.Response](s.t, s.h, adminClient, alterStartOf("orders", 0, 1))
		return deleteStartsOf("orders")
	},
	kmsg.Metadata: func(*changeScene) kmsg.Request {
		return &kmsg.MetadataRequest{
			Topics: []kmsg.MetadataRequestTopic{{Topic: ptr("on-demand")}}, AllowAutoTopicCreation: true,
		}
	},
}

// eachChange runs a test for each API with which a client changes something. A new API joins by its row in api.go.
func eachChange(t *testing.T, test func(*changeScene)) {
	for _, a := range apis {
		// A node has one directory, so AlterReplicaLogDirs never changes anything. CheckDeletion only asks.
		changesNothing := a.key == kmsg.AlterReplicaLogDirs || a.key == kafkaext.CheckDeletion
		if changesNothing || (!a.needs.administers() && a.key != kmsg.Metadata) {
			continue
		}
		t.Run(a.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newChangeScene(t)
				s.req = calls[a.key].req(a.newest)
				if effective := effectiveRequests[a.key]; effective != nil {
					s.req = effective(s)
				}
				s.req.SetVersion(a.newest)
				s.lines.Reset()
				test(s)
			})
		})
	}
}

func (s *changeScene) send() kmsg.Response { return as[kmsg.Response](s.t, s.h, passwordClient, s.req) }

func (s *changeScene) wantLine(outcome string) {
	s.t.Helper()
	operation := apiName(s.req.Key())
	if s.req.Key() == kmsg.Metadata.Int16() {
		operation = "CreateTopics"
	}
	line := fmt.Sprintf(`audit=true principal=User:u .* operation=%s resource=\w+ name=[^ ].* outcome=%s change="\w`,
		operation, outcome)
	if !regexp.MustCompile(line).Match(s.lines.Bytes()) {
		s.t.Errorf("no line matches %s:\n%s", line, s.lines.String())
	}
}

func TestEveryChangeIsAudited(t *testing.T) { // rule A31
	t.Run("done", func(t *testing.T) {
		eachChange(t, func(s *changeScene) {
			s.send()
			s.wantLine("done")
		})
	})
	t.Run("timed out", func(t *testing.T) {
		eachChange(t, func(s *changeScene) {
			if s.req.Key() == kmsg.WriteTxnMarkers.Int16() {
				return // it proposes nothing: only a coordinator ends a transaction
			}
			s.f.submitErr = partition.ErrTimeout
			s.f.writesTimeOut.Store(true)
			s.send()
			s.wantLine("unknown")
			if strings.Contains(s.lines.String(), "outcome=done") {
				s.t.Errorf("a change is done:\n%s", s.lines.String())
			}
		})
	})
}

// The node lags: it learns of a revocation only when it reads the metadata, or it cannot read them at all.
func TestStaleStateAuthorizesNoChange(t *testing.T) { // rule A29
	demote := &metadata.AlterUsers{Users: []metadata.UserChange{{Name: "u", Superuser: ptr(false)}}}
	everything := []right{{acl.All, acl.Topic}, {acl.All, acl.Group}, {acl.All, acl.Cluster}}
	refusals := []*kerr.Error{noTopic, noGroup, noCluster, kerr.LeaderNotAvailable}
	retriable := []*kerr.Error{kerr.RequestTimedOut, kerr.CoordinatorNotAvailable, kerr.LeaderNotAvailable}
	for name, c := range map[string]struct {
		before func(*fakeCluster)
		missed metadata.Command // nil: the metadata has no leader
		errs   []*kerr.Error
	}{
		"mode on": {
			func(f *fakeCluster) {
				f.apply(demote)
				f.apply(&metadata.SetACLMode{Mode: metadata.ACLOff})
			},
			&metadata.SetACLMode{Mode: metadata.ACLOn}, refusals,
		},
		"ACLs removed": {
			func(f *fakeCluster) {
				f.apply(demote)
				f.allow(everything...)
			},
			&metadata.AlterACLs{Delete: []acl.Filter{{
				Resource: acl.AnyResource, Pattern: acl.AnyPattern, Principal: ptr("User:u"),
				Operation: acl.AnyOperation, Permission: acl.AnyPermission,
			}}},
			refusals,
		},
		"superuser removed": {func(*fakeCluster) {}, demote, refusals},
		"user deleted": { // its ACLs stay
			func(f *fakeCluster) { f.allow(everything...) },
			&metadata.AlterUsers{Users: []metadata.UserChange{{Name: "u", Delete: true}}}, retriable,
		},
		"no leader": {func(f *fakeCluster) { f.readErr = partition.ErrNotLeader }, nil, retriable},
	} {
		t.Run(name, func(t *testing.T) {
			eachChange(t, func(s *changeScene) {
				c.before(s.f)
				unchanged, writes := s.f.Image(), s.f.writes.Load()
				s.f.onRead = func() {
					if s.f.onRead = nil; c.missed != nil {
						s.f.apply(c.missed)
						unchanged = s.f.Image()
					}
				}

				resp := s.send()
				if len(errorsOf(resp, c.errs...)) == 0 {
					s.t.Errorf("the response has none of %v: %+v", c.errs, resp)
				}
				onDemand := s.req.Key() == kmsg.Metadata.Int16() // apply refuses it, in an entry of its own
				changed := (s.f.Image() != unchanged && !onDemand) || s.f.Image().Topic("on-demand") != nil
				if changed || s.f.writes.Load() != writes || strings.Contains(s.lines.String(), "outcome=done") {
					s.t.Errorf("the request has changed something:\n%s", s.lines.String())
				}
			})
		})
	}
}

// The ACL mode is turned on between the check of a request and its entry.
func TestCommandsAreSignedInEveryMode(t *testing.T) { // rule A12
	h, f := newHandler(t)
	isSigned := func(topic string) bool {
		f.topic(topic, 1, nil)
		as[kmsg.Response](t, h, userClient, &kmsg.DeleteTopicsRequest{TopicNames: []string{topic}})
		_, signed := f.submitted[len(f.submitted)-1].(*metadata.ForClient)
		return signed
	}
	if !isSigned("a") {
		t.Error("without users, the command is not signed")
	}
	f.secure(metadata.ACLAudit)
	if !isSigned("c") {
		t.Error("in the audit mode, the command is not signed")
	}
}

// An API that the permissions do not mark as a change submits no command of its client, and proposes only if it uses
// the data path. Otherwise it would lack both the confirmation and the lease.
func TestOtherAPIsChangeNothing(t *testing.T) {
	for _, a := range apis {
		if a.needs.administers() {
			continue
		}
		if strings.HasPrefix(a.name, "Alter") || strings.HasPrefix(a.name, "Delete") {
			t.Errorf("%s needs administrative: true", a.name)
		}
		if a.needs.usesData() {
			continue
		}
		s := newChangeScene(t)
		s.req = calls[a.key].req(a.newest)
		s.req.SetVersion(a.newest)
		submitted, writes := len(s.f.submitted), s.f.writes.Load()
		s.send()
		isClients := func(c metadata.Command) bool { _, signed := c.(*metadata.ForClient); return signed }
		if slices.ContainsFunc(s.f.submitted[submitted:], isClients) || s.f.writes.Load() != writes {
			t.Errorf("%s changes something", a.name)
		}
	}
}

func TestAuditOfOtherEvents(t *testing.T) {
	s := newChangeScene(t)
	s.f.apply(&metadata.AlterUsers{Users: []metadata.UserChange{{Name: "u", Superuser: ptr(false)}}})
	s.f.allow(right{acl.All, acl.Cluster}, right{acl.All, acl.TransactionalID})
	for name, req := range map[string]kmsg.Request{
		"unknown mechanism": &kmsg.SASLHandshakeRequest{Mechanism: "GSSAPI"},
		"password of a superuser": alterUsersOf(
			[]kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "admin", Mechanism: 1}}),
		"producer id": &kmsg.InitProducerIDRequest{
			TransactionalID: ptr("prepared"), TransactionTimeoutMillis: 1000, ProducerID: -1, ProducerEpoch: -1,
		},
	} {
		before := len(s.lines.String())
		r, done := request(t, req), make(chan struct{})
		r.ClientID = commandLineID
		r.SetClient(passwordClient)
		s.h.Serve(t.Context(), nil, r, func(kmsg.Response) { close(done) })
		<-done
		testkit.Golden(t, name, s.lines.String()[before:], testkit.MaskTimes)
	}
}
