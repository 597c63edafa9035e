package kafka

import (
	"bytes"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// userClient is a client without permissions, apart from those that a test gives it.
var userClient = &acl.Client{Listener: acl.MainListener, User: "u", TLS: true}

// right is an operation on all resources of a type.
type right struct {
	op  acl.Operation
	typ acl.Resource
}

func (r right) acl() acl.ACL {
	name := acl.Wildcard
	if r.typ == acl.Cluster {
		name = acl.ClusterName
	}
	return acl.ACL{
		Resource:   r.typ,
		Name:       name,
		Pattern:    acl.Literal,
		Principal:  "User:u",
		Host:       acl.Wildcard,
		Operation:  r.op,
		Permission: acl.Allow,
	}
}

// need is met by any one of the permissions. Without them the response has the error; nil if it only leaves out the
// resource.
type need struct {
	rights  []right
	refusal *kerr.Error
}

func needOf(refusal *kerr.Error, op acl.Operation, typ acl.Resource) need {
	return need{[]right{{op, typ}}, refusal}
}

func (n need) or(op acl.Operation, typ acl.Resource) need {
	return need{append(n.rights, right{op, typ}), n.refusal}
}

// tested is a request and all that its client needs.
type tested struct {
	name string
	key  kmsg.Key
	// versions from min to max behave in the same way; 0 for max is the newest.
	min, max int16
	needs    []need
	request  func(version int16) kmsg.Request // nil: that of calls
}

var (
	noTopic   = kerr.TopicAuthorizationFailed
	noGroup   = kerr.GroupAuthorizationFailed
	noCluster = kerr.ClusterAuthorizationFailed
	noTxn     = kerr.TransactionalIDAuthorizationFailed
)

// requirements is written by hand from Kafka's broker, independently of the table in api.go.
var requirements = []tested{
	{key: kmsg.Produce, needs: []need{needOf(noTopic, acl.Write, acl.Topic)}},
	{
		name:  "in a transaction",
		key:   kmsg.Produce,
		min:   3,
		needs: []need{needOf(noTopic, acl.Write, acl.Topic), needOf(noTxn, acl.Write, acl.TransactionalID)},
		request: func(v int16) kmsg.Request {
			req := produceCall(v).(*kmsg.ProduceRequest)
			req.TransactionID = ptr("prepared")
			return req
		},
	},
	{key: kmsg.Fetch, needs: []need{needOf(noTopic, acl.Read, acl.Topic)}},
	{key: kmsg.ListOffsets, needs: []need{needOf(noTopic, acl.Describe, acl.Topic)}},
	{key: kmsg.Metadata, needs: []need{needOf(noTopic, acl.Describe, acl.Topic)}},
	{
		name:    "all topics",
		key:     kmsg.Metadata,
		min:     1,
		needs:   []need{needOf(nil, acl.Describe, acl.Topic)},
		request: func(int16) kmsg.Request { return kmsg.NewPtrMetadataRequest() },
	},
	{
		name: "a new topic",
		key:  kmsg.Metadata,
		needs: []need{
			needOf(noTopic, acl.Describe, acl.Topic),
			needOf(noTopic, acl.Create, acl.Topic).or(acl.Create, acl.Cluster),
		},
		request: func(int16) kmsg.Request {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{{Topic: ptr("new")}}
			req.AllowAutoTopicCreation = true
			return req
		},
	},
	{key: kmsg.OffsetCommit, needs: []need{needOf(noGroup, acl.Read, acl.Group), needOf(noTopic, acl.Read, acl.Topic)}},
	{
		key:   kmsg.OffsetFetch,
		needs: []need{needOf(noGroup, acl.Describe, acl.Group), needOf(noTopic, acl.Describe, acl.Topic)},
	},
	{key: kmsg.FindCoordinator, needs: []need{needOf(noGroup, acl.Describe, acl.Group)}},
	{
		name: "transactions", key: kmsg.FindCoordinator, min: 1,
		needs: []need{needOf(noTxn, acl.Describe, acl.TransactionalID)}, request: func(int16) kmsg.Request {
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.CoordinatorKey, req.CoordinatorKeys, req.CoordinatorType = "prepared", []string{"prepared"},
				coordinatorOfTransaction
			return req
		},
	},
	{key: kmsg.JoinGroup, needs: []need{needOf(noGroup, acl.Read, acl.Group)}},
	{key: kmsg.Heartbeat, needs: []need{needOf(noGroup, acl.Read, acl.Group)}},
	{key: kmsg.LeaveGroup, needs: []need{needOf(noGroup, acl.Read, acl.Group)}},
	{key: kmsg.SyncGroup, needs: []need{needOf(noGroup, acl.Read, acl.Group)}},
	{key: kmsg.DescribeGroups, needs: []need{needOf(noGroup, acl.Describe, acl.Group)}},
	{key: kmsg.ListGroups, needs: []need{needOf(nil, acl.Describe, acl.Group).or(acl.Describe, acl.Cluster)}},
	{key: kmsg.SASLHandshake},
	{key: kmsg.ApiVersions},
	{key: kmsg.SASLAuthenticate},
	{key: kmsg.CreateTopics, max: 4, needs: []need{needOf(noTopic, acl.Create, acl.Topic).or(acl.Create, acl.Cluster)}},
	{name: "with settings", key: kmsg.CreateTopics, min: 5, needs: []need{
		needOf(noTopic, acl.Create, acl.Topic).or(acl.Create, acl.Cluster),
		needOf(noTopic, acl.DescribeConfigs, acl.Topic),
	}},
	{key: kmsg.DeleteTopics, needs: []need{needOf(noTopic, acl.Delete, acl.Topic).or(acl.All, acl.Cluster)}},
	{key: kmsg.DeleteRecords, needs: []need{needOf(noTopic, acl.Delete, acl.Topic)}},
	{
		key:   kmsg.InitProducerID,
		needs: []need{needOf(noCluster, acl.IdempotentWrite, acl.Cluster).or(acl.Write, acl.Topic)},
	},
	{
		name: "transactions", key: kmsg.InitProducerID, needs: []need{needOf(noTxn, acl.Write, acl.TransactionalID)},
		request: func(int16) kmsg.Request {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID, req.TransactionTimeoutMillis = ptr("prepared"), 1000
			return req
		},
	},
	{key: kmsg.OffsetForLeaderEpoch, needs: []need{needOf(noTopic, acl.Describe, acl.Topic)}},
	{
		key:   kmsg.AddPartitionsToTxn,
		max:   3,
		needs: []need{needOf(noTxn, acl.Write, acl.TransactionalID), needOf(noTopic, acl.Write, acl.Topic)},
	},
	{
		name:  "of brokers",
		key:   kmsg.AddPartitionsToTxn,
		min:   4,
		needs: []need{needOf(noCluster, acl.ClusterAction, acl.Cluster)},
	},
	{
		key:   kmsg.AddOffsetsToTxn,
		needs: []need{needOf(noTxn, acl.Write, acl.TransactionalID), needOf(noGroup, acl.Read, acl.Group)},
	},
	{key: kmsg.EndTxn, needs: []need{needOf(noTxn, acl.Write, acl.TransactionalID)}},
	{
		key:   kmsg.WriteTxnMarkers,
		min:   1,
		needs: []need{needOf(noCluster, acl.Alter, acl.Cluster).or(acl.ClusterAction, acl.Cluster)},
	},
	{key: kmsg.TxnOffsetCommit, needs: []need{
		needOf(noTxn, acl.Write, acl.TransactionalID), needOf(noGroup, acl.Read, acl.Group),
		needOf(noTopic, acl.Read, acl.Topic),
	}},
	{key: kmsg.DescribeACLs, needs: []need{needOf(noCluster, acl.Describe, acl.Cluster)}},
	{key: kmsg.CreateACLs, needs: []need{needOf(noCluster, acl.Alter, acl.Cluster)}},
	{key: kmsg.DeleteACLs, needs: []need{needOf(noCluster, acl.Alter, acl.Cluster)}},
	{
		key: kmsg.DescribeConfigs,
		needs: []need{
			needOf(noTopic, acl.DescribeConfigs, acl.Topic), needOf(noCluster, acl.DescribeConfigs, acl.Cluster),
		},
	},
	{
		key:   kmsg.AlterConfigs,
		needs: []need{needOf(noTopic, acl.AlterConfigs, acl.Topic), needOf(noCluster, acl.AlterConfigs, acl.Cluster)},
	},
	{key: kmsg.AlterReplicaLogDirs, needs: []need{needOf(noCluster, acl.Alter, acl.Cluster)}},
	{key: kmsg.DescribeLogDirs, min: 3, needs: []need{needOf(noCluster, acl.Describe, acl.Cluster)}},
	{key: kmsg.CreatePartitions, needs: []need{needOf(noTopic, acl.Alter, acl.Topic)}},
	{key: kmsg.DeleteGroups, needs: []need{needOf(noGroup, acl.Delete, acl.Group)}},
	{key: kmsg.ElectLeaders, needs: []need{needOf(noCluster, acl.Alter, acl.Cluster)}},
	{key: kmsg.IncrementalAlterConfigs, needs: []need{needOf(noTopic, acl.AlterConfigs, acl.Topic)}},
	{key: kmsg.AlterPartitionAssignments, needs: []need{needOf(noCluster, acl.Alter, acl.Cluster)}},
	{key: kmsg.ListPartitionReassignments, needs: []need{needOf(noCluster, acl.Describe, acl.Cluster)}},
	{
		key:   kmsg.OffsetDelete,
		needs: []need{needOf(noGroup, acl.Delete, acl.Group), needOf(noTopic, acl.Read, acl.Topic)},
	},
	{key: kmsg.DescribeClientQuotas, needs: []need{needOf(noCluster, acl.DescribeConfigs, acl.Cluster)}},
	{key: kmsg.AlterClientQuotas, needs: []need{needOf(noCluster, acl.AlterConfigs, acl.Cluster)}},
	{key: kmsg.DescribeUserSCRAMCredentials, needs: []need{needOf(noCluster, acl.Describe, acl.Cluster)}},
	{key: kmsg.AlterUserSCRAMCredentials, needs: []need{needOf(noCluster, acl.Alter, acl.Cluster)}},
	{key: kmsg.DescribeCluster},
	{key: kmsg.DescribeProducers, needs: []need{needOf(noTopic, acl.Read, acl.Topic)}},
	{key: kmsg.UnregisterBroker, needs: []need{needOf(noCluster, acl.Alter, acl.Cluster)}},
	{key: kmsg.DescribeTransactions, needs: []need{needOf(noTxn, acl.Describe, acl.TransactionalID)}},
	{key: kmsg.ListTransactions, needs: []need{needOf(nil, acl.Describe, acl.TransactionalID)}},
}

// askWith sends a request of a client with some permissions to a prepared cluster.
func askWith(t *testing.T, c *tested, version int16, rights []right) kmsg.Response {
	t.Helper()
	f := newFakeCluster(t)
	prepare(t, f)
	f.secure(metadata.ACLOn)
	f.allow(rights...)
	build := c.request
	if build == nil {
		build = calls[c.key].req
	}
	req := build(version)
	req.SetVersion(version)
	return as[kmsg.Response](t, handlerOver(f, Options{}), userClient, req)
}

// allow gives userClient permissions.
func (f *fakeCluster) allow(rights ...right) {
	f.t.Helper()
	cmd := &metadata.AlterACLs{}
	for _, r := range rights {
		cmd.Create = append(cmd.Create, r.acl())
	}
	f.apply(cmd)
}

// refusalsOf returns the errors of a response that are about permissions.
func refusalsOf(resp kmsg.Response) []*kerr.Error {
	return errorsOf(resp, noTopic, noGroup, noCluster, noTxn)
}

// errorsOf returns the errors of a response that are among the wanted ones.
func errorsOf(resp kmsg.Response, wanted ...*kerr.Error) []*kerr.Error {
	var found []*kerr.Error
	var walk func(v reflect.Value)
	walk = func(v reflect.Value) {
		switch v.Kind() { //nolint:exhaustive // the others contain no errors
		case reflect.Pointer:
			if !v.IsNil() {
				walk(v.Elem())
			}
		case reflect.Slice:
			for i := range v.Len() {
				walk(v.Index(i))
			}
		case reflect.Struct:
			for i := range v.NumField() {
				if name := v.Type().Field(i).Name; name != "ErrorCode" && name != "ConfigErrorCode" {
					walk(v.Field(i))
				} else if k := kerr.TypedErrorForCode(int16(v.Field(i).Int())); slices.Contains(wanted, k) {
					found = append(found, k)
				}
			}
		}
	}
	walk(reflect.ValueOf(resp))
	return found
}

// TestRights asks every API with exactly the permissions that it needs, and without each of them (rule A11, and the
// table of permissions in api.go).
func TestRights(t *testing.T) {
	covered := map[kmsg.Key]bool{}
	for i := range requirements {
		c := &requirements[i]
		covered[c.key] = true
		a := lookup(c.key)
		if a == nil {
			t.Fatalf("API key %d is not served", c.key)
		}
		newest := c.max
		if newest == 0 {
			newest = a.newest
		}
		t.Run(a.name+" "+c.name, func(t *testing.T) {
			for _, v := range slices.Compact([]int16{c.min, newest}) {
				testRights(t, c, v)
			}
		})
	}
	for i := range apis {
		if !covered[apis[i].key] {
			t.Errorf("%s is served, and requirements has no case for it: add one in %02d_*_test.go", apis[i].name,
				apis[i].key)
		}
	}
}

func testRights(t *testing.T, c *tested, version int16) {
	t.Helper()
	var all []right
	for _, n := range c.needs {
		all = append(all, n.rights[0])
	}
	complete := askWith(t, c, version, all)
	if got := refusalsOf(complete); len(got) > 0 {
		t.Errorf("version %d with all rights: %v", version, got)
	}
	for i, n := range c.needs {
		others := append(slices.Clone(all[:i]), all[i+1:]...)
		resp := askWith(t, c, version, others)
		got := refusalsOf(resp)
		if n.refusal != nil && !slices.Contains(got, n.refusal) {
			t.Errorf("version %d without %v: errors %v, want %v", version, n.rights, got, n.refusal)
		}
		if needed := n.rights[0]; n.refusal != nil && needed.op != acl.Describe {
			weaker := append(slices.Clone(others), right{acl.Describe, needed.typ})
			if got := refusalsOf(askWith(t, c, version, weaker)); !slices.Contains(got, n.refusal) {
				t.Errorf("version %d with Describe in place of %v: errors %v, want %v", version, needed, got, n.refusal)
			}
		}
		if n.refusal == nil && (len(got) > 0 || len(resp.AppendTo(nil)) >= len(complete.AppendTo(nil))) {
			t.Errorf("version %d without %v: %v, %+v", version, n.rights, got, resp)
		}
		for _, alternative := range n.rights[1:] {
			if got := refusalsOf(askWith(t, c, version, append(slices.Clone(others), alternative))); len(got) > 0 {
				t.Errorf("version %d with %v: %v", version, alternative, got)
			}
		}
	}
}

// TestForbiddenIsLikeMissing: a client without permissions gets the same answers from a cluster with topics, groups and
// transactions as from an empty one (rule A15). Topic ids are not compared, because they cannot be guessed.
func TestForbiddenIsLikeMissing(t *testing.T) {
	byName := map[kmsg.Key]int16{kmsg.Produce: 12, kmsg.Fetch: 12, kmsg.OffsetCommit: 9, kmsg.OffsetFetch: 9}
	for i := range apis {
		a := &apis[i]
		if a.needs.nothing || calls[a.key].req == nil { // TestEveryVersion names those without a call
			continue
		}
		version, ok := byName[a.key]
		if !ok {
			version = a.newest
		}
		var answers [][]byte
		for _, full := range []bool{true, false} {
			f := newFakeCluster(t)
			if full {
				prepare(t, f)
			} else {
				withShards(t, f)
				f.apply(&metadata.CreateTxnCoordinators{Partitions: 2, ReplicationFactor: 3})
			}
			f.secure(metadata.ACLOn)
			req := calls[a.key].req(version)
			req.SetVersion(version)
			answers = append(answers,
				as[kmsg.Response](t, handlerOver(f, Options{}), userClient, req).AppendTo(nil))
		}
		if !bytes.Equal(answers[0], answers[1]) {
			t.Errorf("%s version %d: %q with the resources, %q without them", a.name, version, answers[0], answers[1])
		}
	}
}

// TestAPIWithoutRowIsNotServed: an API without an entry in the table of permissions is missing from the served ones
// (rule A11).
func TestAPIWithoutRowIsNotServed(t *testing.T) {
	got := withRights([]api{
		answer(listOffsets, 0, needs{}),
		answer(deleteRecords, 0, needs{nothing: true}),
		answer(offsetForLeaderEpoch, 0, needs{topic: acl.Read}),
	})
	if len(got) != 2 || got[0].key != kmsg.DeleteRecords || got[1].key != kmsg.OffsetForLeaderEpoch {
		t.Errorf("%+v", got)
	}
}

// TestMetadataCreatesOnlyWithTheRight: a client that may read all topics misspells the name of one (rule A14).
func TestMetadataCreatesOnlyWithTheRight(t *testing.T) {
	h, f := newHandler(t)
	f.secure(metadata.ACLOn)
	f.allow(right{acl.Read, acl.Topic})
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.AllowAutoTopicCreation = 12, true
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: ptr("ordres")}}
	resp := as[*kmsg.MetadataResponse](t, h, userClient, req)
	wantCode(t, "misspelt", resp.Topics[0].ErrorCode, noTopic)
	if f.Image().Topic("ordres") != nil {
		t.Error("the topic was created")
	}
	f.allow(right{acl.Create, acl.Topic})
	resp = as[*kmsg.MetadataResponse](t, h, userClient, req)
	wantCode(t, "with the right to create", resp.Topics[0].ErrorCode, nil)

	f.apply(&metadata.AlterACLs{
		Delete: []acl.Filter{
			{Resource: acl.Topic, Pattern: acl.AnyPattern, Operation: acl.Read, Permission: acl.AnyPermission},
		},
	})
	req.Topics[0].Topic = ptr("hidden")
	resp = as[*kmsg.MetadataResponse](t, h, userClient, req)
	wantCode(t, "without the right to describe", resp.Topics[0].ErrorCode, noTopic)
	if f.Image().Topic("hidden") != nil {
		t.Error("a topic was created that the client may not describe")
	}
}

// TestFetchLosesItsRight: a consumer waits for records and loses its right. The next record does not reach it (rule
// A13).
func TestFetchLosesItsRight(t *testing.T) {
	h, f := newHandler(t)
	p := f.topic("orders", 1, nil)[0]
	f.secure(metadata.ACLOn)
	f.allow(right{acl.Read, acl.Topic})
	req := fetchOf("orders", 0, 0)
	req.MaxWaitMillis = 60_000
	answers := make(chan *kmsg.FetchResponse, 1)
	go func() { answers <- as[*kmsg.FetchResponse](t, h, userClient, req) }()
	p.awaitWatcher(t)
	read := right{acl.Read, acl.Topic}.acl()
	f.apply(&metadata.AlterACLs{Delete: []acl.Filter{{
		Resource: read.Resource, Pattern: acl.AnyPattern, Operation: acl.AnyOperation, Permission: acl.AnyPermission,
	}}})
	appendRecords(t, p, 1)
	select {
	case resp := <-answers:
		got := resp.Topics[0].Partitions[0]
		wantCode(t, "after the right is lost", got.ErrorCode, noTopic)
		if len(got.RecordBatches) > 0 || got.HighWatermark != -1 {
			t.Errorf("%+v", got)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("no answer")
	}
}

// awaitWatcher waits until a fetch waits for the partition.
func (p *fakePartition) awaitWatcher(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(time.Millisecond) {
		p.mu.Lock()
		n := len(p.watchers)
		p.mu.Unlock()
		if n > 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("no fetch waits for the partition")
		}
	}
}

// TestFetchSessionBelongsToItsClient: another connection or user cannot continue or end a session whose id it knows
// (rule A13).
func TestFetchSessionBelongsToItsClient(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	owner, other := new(wire.Conn), new(wire.Conn)
	send := func(conn *wire.Conn, c *acl.Client, id, epoch int32) *kmsg.FetchResponse {
		req := fetchOf("orders", 0, 0)
		req.SessionID, req.SessionEpoch = id, epoch
		if epoch > 0 {
			req.Topics = nil
		}
		r, replies := request(t, req), make(chan kmsg.Response, 1)
		r.Conn = conn
		r.SetClient(c)
		h.Serve(t.Context(), nil, r, func(resp kmsg.Response) { replies <- resp })
		return (<-replies).(*kmsg.FetchResponse)
	}
	id := send(owner, userClient, 0, 0).SessionID
	if id == 0 {
		t.Fatal("no session")
	}
	for _, thief := range []struct {
		conn *wire.Conn
		c    *acl.Client
	}{{other, userClient}, {owner, adminClient}} {
		wantCode(t, "continue the session of another", send(thief.conn, thief.c, id, 1).ErrorCode,
			kerr.FetchSessionIDNotFound)
		send(thief.conn, thief.c, id, -1) // ends the session that it names
	}
	wantCode(t, "continue", send(owner, userClient, id, 1).ErrorCode, nil)
}

// TestRememberedRights: a connection remembers permissions only until they change, and for one login.
func TestRememberedRights(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	f.secure(metadata.ACLOn)
	conn := new(wire.ConnState)
	ask := func(c *acl.Client, req kmsg.Request) []*kerr.Error {
		r, replies := request(t, req), make(chan kmsg.Response, 1)
		r.SetClient(c)
		h.Serve(t.Context(), conn, r, func(resp kmsg.Response) { replies <- resp })
		return refusalsOf(<-replies)
	}
	fetch, offsets := fetchOf("orders", 0, 0), calls[kmsg.ListOffsets].req(7)
	offsets.SetVersion(7)
	f.allow(right{acl.Describe, acl.Topic})
	if ask(userClient, offsets) != nil || ask(userClient, fetch) == nil {
		t.Error("a client that may describe the topic may also read it, or not describe it")
	}
	f.allow(right{acl.Read, acl.Topic})
	for range 2 {
		if ask(userClient, fetch) != nil {
			t.Error("refused after the right was given")
		}
	}
	if ask(&acl.Client{User: "v"}, fetch) == nil {
		t.Error("the next login has the rights of the one before")
	}
	if ask(userClient, fetch) != nil {
		t.Error("refused")
	}
	f.apply(&metadata.AlterACLs{
		Delete: []acl.Filter{
			{Resource: acl.Topic, Pattern: acl.AnyPattern, Operation: acl.Read, Permission: acl.AnyPermission},
		},
	})
	if ask(userClient, fetch) == nil {
		t.Error("allowed after the right was taken away")
	}
}

// TestAuditModeRefusesNothing: ACLs are checked, and the client gets its answer.
func TestAuditModeRefusesNothing(t *testing.T) {
	for i := range requirements {
		c := &requirements[i]
		if c.key == kmsg.DescribeACLs || c.key == kmsg.CreateACLs || c.key == kmsg.DeleteACLs || c.name != "" {
			continue // only superusers may use them before the mode is on (rule A9)
		}
		f := newFakeCluster(t)
		prepare(t, f)
		f.secure(metadata.ACLAudit)
		version := max(c.min, c.max)
		req := calls[c.key].req(version)
		req.SetVersion(version)
		if got := refusalsOf(as[kmsg.Response](t, handlerOver(f, Options{}), userClient, req)); got != nil {
			t.Errorf("%s: %v", lookup(c.key).name, got)
		}
	}
}

// TestCommandsOfClients: the metadata gets the client's identity, and decides again (rule A12).
func TestCommandsOfClients(t *testing.T) {
	for key, op := range map[kmsg.Key]acl.Operation{kmsg.CreateTopics: acl.Create, kmsg.UnregisterBroker: acl.Alter} {
		h, f := newHandler(t)
		prepare(t, f)
		f.secure(metadata.ACLOn)
		f.allow(right{op, acl.Cluster})
		req := calls[key].req(0)
		if r, ok := req.(*kmsg.UnregisterBrokerRequest); ok {
			r.BrokerID = 1
		}
		as[kmsg.Response](t, h, userClient, req)
		if c, ok := f.submitted[len(f.submitted)-1].(*metadata.ForClient); !ok || c.Principal != "User:u" {
			t.Errorf("%s: submitted %+v", lookup(key).name, f.submitted[len(f.submitted)-1])
		}
	}
}

// TestAuthorizedOperations: a client gets the operations that exist for the resource and that it may do (KIP-430).
func TestAuthorizedOperations(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	f.secure(metadata.ACLOn)
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.IncludeTopicAuthorizedOperations, req.IncludeClusterAuthorizedOperations = 8, true, true
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: ptr("orders")}}
	f.allow(right{acl.Write, acl.Topic})
	resp := as[*kmsg.MetadataResponse](t, h, userClient, req)
	if got := resp.Topics[0].AuthorizedOperations; got != 1<<acl.Write|1<<acl.Describe ||
		resp.AuthorizedOperations != 0 {
		t.Errorf("operations on the topic: %b, on the cluster: %b", got, resp.AuthorizedOperations)
	}
	f.allow(right{acl.Alter, acl.Cluster})
	resp = as[*kmsg.MetadataResponse](t, h, userClient, req)
	if got := resp.AuthorizedOperations; got != 1<<acl.Alter|1<<acl.Describe {
		t.Errorf("operations on the cluster: %b", got)
	}
	req.IncludeTopicAuthorizedOperations = false
	if got := as[*kmsg.MetadataResponse](t, h, userClient, req).Topics[0].AuthorizedOperations; got != -1<<31 {
		t.Errorf("operations that the client has not asked for: %b", got)
	}
}

// TestChangesAreRecorded: the audit log names each change of topics, settings, groups and nodes, and the user.
func TestChangesAreRecorded(t *testing.T) {
	for _, key := range []kmsg.Key{
		kmsg.CreateTopics, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.CreatePartitions, kmsg.OffsetDelete,
		kmsg.DeleteGroups, kmsg.DeleteTopics,
	} {
		f := newFakeCluster(t)
		prepare(t, f)
		var lines bytes.Buffer
		h := handlerOver(f, Options{Audit: audit.New(slog.New(slog.NewTextHandler(&lines, nil)))})
		req := calls[key].req(lookup(key).newest)
		req.SetVersion(lookup(key).newest)
		as[kmsg.Response](t, h, userClient, req)

		got := lines.String()
		if !strings.Contains(got, "principal=User:u") || strings.Count(got, "outcome=done") != 1 {
			t.Errorf("%s: %q, want one change by the user", key.Name(), got)
		}
		testkit.Golden(t, key.Name(), got, testkit.MaskTimes, testkit.MaskPattern(`.*outcome=failed.*\n`, ""))
	}
}

// TestAuditModeRecordsNamedTopics: operators see the refusals before they take effect, also those of Metadata.
func TestAuditModeRecordsNamedTopics(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.Metadata, kmsg.Produce} {
		f := newFakeCluster(t)
		prepare(t, f)
		f.secure(metadata.ACLAudit)
		var lines bytes.Buffer
		h := handlerOver(f, Options{Audit: audit.New(slog.New(slog.NewTextHandler(&lines, nil)))})
		req := calls[key].req(9)
		req.SetVersion(9)
		as[kmsg.Response](t, h, userClient, req)
		if got := lines.String(); !strings.Contains(got, "refused") || !strings.Contains(got, "orders") {
			t.Errorf("%s: %q", lookup(key).name, got)
		}
	}
}
