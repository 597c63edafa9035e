//go:build integration

package broker

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/certs/certstest"
	"chronik/internal/security/sasl"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/kafkamodel"
)

// usualErrors has the APIs that cannot succeed on one node, with the answer of a request that has done its work.
var usualErrors = map[kmsg.Key]*kerr.Error{
	kmsg.ElectLeaders:                          kerr.ElectionNotNeeded,
	kmsg.UnregisterBroker:                      kerr.BrokerIDNotRegistered,
	kmsg.StreamsGroupTopologyDescriptionUpdate: kerr.UnsupportedVersion,
}

// TestPipelinedRequests sends requests of all APIs without waiting for their responses, in valid sessions and with the
// ACLs on. It is meant for the race detector: it lets the asynchronous part of each handler run beside the next
// requests of its connection. Random requests do not get there, because they fail the first checks.
//
// A request may fail because it has overtaken another one. But each must succeed in some round.
func TestPipelinedRequests(t *testing.T) {
	t.Parallel()
	const clients, connections, rounds = 2, 3, 4
	ca := certstest.New(t)
	c := securedNode(t, ca)

	var mu sync.Mutex
	results := map[scriptedRequest][]error{}
	var running sync.WaitGroup
	for i := range clients {
		p := newPipelinedClient(t, c, clientTLS(t, ca), fmt.Sprint("client", i))
		p.report = func(s scriptedRequest, err error) {
			mu.Lock()
			defer mu.Unlock()
			results[s] = append(results[s], err)
		}
		running.Go(func() {
			for range connections {
				if err := p.runConnection(rounds); err != nil {
					t.Errorf("%s: %v", p.name, err)
					return
				}
			}
		})
	}
	running.Wait()

	covered := map[kmsg.Key]bool{}
	var sent, failed int
	for name, script := range pipelinedScripts {
		for _, s := range script {
			covered[s.key] = true
			failures := slices.DeleteFunc(slices.Clone(results[s]), func(err error) bool {
				return err == nil || (usualErrors[s.key] != nil && errors.Is(err, usualErrors[s.key]))
			})
			sent, failed = sent+len(results[s]), failed+len(failures)
			if len(failures) == len(results[s]) {
				t.Errorf("%s of the script %q has never succeeded: %v", s.key.Name(), name, slices.Compact(failures))
			}
		}
	}
	if failed > sent/5 {
		t.Errorf("%d of %d requests have failed, so the sessions were not valid", failed, sent)
	}
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		if _, _, served := c.parts(1).kafka.Versions(key.Int16()); served && !covered[key] {
			t.Errorf("no script has %s", key.Name())
		}
	}
	if logs := c.env.Logs(); strings.Contains(logs, "level=ERROR") {
		t.Error("the node has logged an error")
	}
}

// securedNode starts a node with the ACLs on. The user "app" may do everything, but is no superuser.
func securedNode(t *testing.T, ca *certstest.CA) *trio {
	cert, key := ca.Node(1)
	c := alone(t, testConfig(t, map[string]string{
		"kafka.security": "sasl_ssl", "kafka.mechanisms": "PLAIN", "group.partitions": "1", "txn.partitions": "1",
		"group.initial_rebalance_delay": "0s", "tls.cert": cert, "tls.key": key,
		"raft.tls": "off", "admin.security": "open",
	}), vfs.NewCrashableMem())
	c.serving(1)
	s := c.parts(1)

	v := testkit.Must(sasl.NewVerifier(sasl.ScramSHA256, "secret", sasl.GeneratedIterations))
	password := map[string]metadata.Verifier{sasl.ScramSHA256: metadata.Verifier(v)}
	submit(t, s, metadata.UserChange{Name: "admin", Superuser: new(true), Set: password})
	submit(t, s, metadata.UserChange{Name: "app", Set: password})

	acls := &metadata.AlterACLs{At: 1}
	for resource, name := range map[acl.Resource]string{
		acl.Topic: acl.Wildcard, acl.Group: acl.Wildcard, acl.TransactionalID: acl.Wildcard, acl.Cluster: acl.ClusterName,
	} {
		acls.Create = append(acls.Create, acl.ACL{
			Resource: resource, Name: name, Pattern: acl.Literal, Principal: "User:app", Host: acl.Wildcard,
			Operation: acl.All, Permission: acl.Allow,
		})
	}
	testkit.Must(s.controller.Submit(t.Context(), acls))
	testkit.Must(s.controller.Submit(t.Context(), &metadata.SetACLMode{Mode: metadata.ACLOn, At: 1}))
	return c
}

// pipelinedClient has the sessions of one client, as the responses so far have described them.
type pipelinedClient struct {
	name   string
	addr   string
	tls    *tls.Config
	conn   net.Conn
	random *rand.Rand
	report func(scriptedRequest, error)

	round                    int
	topicID                  [16]byte
	member                   string
	generation               int32
	producer                 int64
	epoch                    int16
	sequence                 int32
	fetchSession, fetchEpoch int32
	shareMemberEpoch         int32
	shareEpoch               int32
	acquired                 []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord
}

// newPipelinedClient creates the client's topic and the coordinators.
func newPipelinedClient(t *testing.T, c *trio, conf *tls.Config, name string) *pipelinedClient {
	seed := rand.Uint64()
	t.Logf("%s has the seed %d", name, seed)
	p := &pipelinedClient{name: name, addr: c.Addr(1), tls: conf, random: rand.New(rand.NewPCG(seed, 0))}
	p.report = func(_ scriptedRequest, err error) { testkit.NoErr(t, err) }
	testkit.NoErr(t, p.connect())
	defer func() { _ = p.conn.Close() }()
	testkit.NoErr(t, p.pipeline([]scriptedRequest{
		{kmsg.CreateTopics, 7, `{"Topics": [{"Topic": "$me", "NumPartitions": 1, "ReplicationFactor": 1}]}`},
		{kmsg.FindCoordinator, 4, `{"CoordinatorKeys": ["$me"]}`},
		{kmsg.FindCoordinator, 4, `{"CoordinatorKeys": ["$me"], "CoordinatorType": 1}`},
	}))
	p.topicID = c.parts(1).meta.Image().Topic(name).ID
	return p
}

func (p *pipelinedClient) connect() (err error) {
	if p.conn, err = tls.Dial("tcp", p.addr, p.tls); err != nil {
		return err
	}
	p.fetchSession, p.fetchEpoch, p.shareEpoch, p.acquired = 0, 0, 0, nil
	return p.pipeline(pipelinedScripts["reauthentication"])
}

// runConnection runs rounds on a new connection. It closes the connection while a last round is in flight.
func (p *pipelinedClient) runConnection(rounds int) error {
	if err := p.connect(); err != nil {
		return err
	}
	defer func() { _ = p.conn.Close() }()
	if err := p.pipeline(sessionStart); err != nil {
		return err
	}

	for i := range rounds {
		// The first round waits for each response, so that no request overtakes another one. The other rounds have all
		// requests in flight.
		requests := p.nextRound()
		size := len(requests)
		if i == 0 {
			size = 1
		}
		for part := range slices.Chunk(requests, size) {
			if err := p.pipeline(part); err != nil {
				return err
			}
		}
	}
	_, err := p.send(p.nextRound())
	return err
}

// nextRound interleaves the scripts at random.
func (p *pipelinedClient) nextRound() (all []scriptedRequest) {
	p.round++
	var scripts [][]scriptedRequest
	for _, name := range slices.Sorted(maps.Keys(pipelinedScripts)) {
		scripts = append(scripts, pipelinedScripts[name])
	}
	for len(scripts) > 0 {
		i := p.random.IntN(len(scripts))
		n := 1
		if scripts[i][0].key == kmsg.SASLHandshake {
			n = 2 // no other request may come during an authentication
		}
		all, scripts[i] = append(all, scripts[i][:n]...), scripts[i][n:]
		if len(scripts[i]) == 0 {
			scripts = slices.Delete(scripts, i, i+1)
		}
	}
	return all
}

// send writes requests at once.
func (p *pipelinedClient) send(scripted []scriptedRequest) (sent []kmsg.Request, err error) {
	var frames []byte
	for i, s := range scripted {
		req := s.key.Request()
		req.SetVersion(s.version)
		decoder := json.NewDecoder(strings.NewReader(os.Expand(s.json, p.vars)))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(req); err != nil {
			return nil, fmt.Errorf("the script of %s: %w", s.key.Name(), err)
		}
		frames = append(frames, kmsg.NewRequestFormatter().AppendRequest(nil, req, int32(i))...)
		sent = append(sent, req)
	}
	_ = p.conn.SetDeadline(time.Now().Add(3 * time.Minute))
	_, err = p.conn.Write(frames)
	return sent, err
}

// pipeline sends requests at once, and then reads their responses.
func (p *pipelinedClient) pipeline(scripted []scriptedRequest) error {
	sent, err := p.send(scripted)
	if err != nil {
		return err
	}
	for i, req := range sent {
		name := scripted[i].key.Name()
		frame, err := kafkamodel.ReadFrame(p.conn)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if id := int(binary.BigEndian.Uint32(frame)); id != i {
			return fmt.Errorf("%s: the response to request %d is in place %d", name, id, i)
		}

		resp, body := req.ResponseKind(), frame[4:]
		if resp.IsFlexible() && scripted[i].key != kmsg.ApiVersions {
			body = body[1:] // no tags
		}
		if err := resp.ReadFrom(body); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		code := firstErrorCode(reflect.ValueOf(resp).Elem())
		if code == kerr.UnknownServerError.Code || strings.Contains(fmt.Sprint(kerr.ErrorForCode(code)), "AUTH") {
			return fmt.Errorf("%s: %w", name, kerr.ErrorForCode(code))
		}
		p.report(scripted[i], kerr.ErrorForCode(code))
		p.update(req, resp, code == 0)
	}
	return nil
}

// vars returns the value of a variable in a script. Some of them count their uses, as a client counts its requests.
func (p *pipelinedClient) vars(name string) string {
	var value any
	switch name {
	case "shareEpoch":
		value = p.shareEpoch
		p.shareEpoch++
	case "acknowledgements":
		var all []string
		for _, a := range p.acquired {
			all = append(all, fmt.Sprintf(`{"FirstOffset": %d, "LastOffset": %d, "AcknowledgeTypes": [%d]}`,
				a.FirstOffset, a.LastOffset, 1+p.random.IntN(3)))
		}
		value, p.acquired = strings.Join(all, ","), nil
	case "batch", "txnBatch":
		b := record.Builder{Transactional: name == "txnBatch"}
		if b.Transactional {
			b.SetProducer(p.producer, p.epoch, p.sequence)
		}
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("v")})
		value = base64.StdEncoding.EncodeToString(testkit.Must(b.Build()))
	default:
		value = map[string]any{
			"me": p.name, "fresh": fmt.Sprint(p.name, "-", p.round), "topicID": string(testkit.Must(json.Marshal(p.topicID))),
			"member": p.member, "generation": p.generation, "producer": p.producer, "epoch": p.epoch,
			"fetchSession": p.fetchSession, "fetchEpoch": p.fetchEpoch, "shareMemberEpoch": p.shareMemberEpoch,
			"token":   base64.StdEncoding.EncodeToString([]byte("\x00app\x00secret")),
			"bytes32": base64.StdEncoding.EncodeToString(make([]byte, 32)),
		}[name]
	}
	return fmt.Sprint(value)
}

// update follows the sessions.
func (p *pipelinedClient) update(req kmsg.Request, resp kmsg.Response, ok bool) {
	switch resp := resp.(type) {
	case *kmsg.JoinGroupResponse:
		if ok && req.(*kmsg.JoinGroupRequest).InstanceID == nil {
			p.member, p.generation = resp.MemberID, resp.Generation
		}
	case *kmsg.InitProducerIDResponse:
		if ok && req.(*kmsg.InitProducerIDRequest).TransactionalID != nil {
			p.producer, p.epoch, p.sequence = resp.ProducerID, resp.ProducerEpoch, 0
		}
	case *kmsg.ProduceResponse:
		if ok && req.(*kmsg.ProduceRequest).TransactionID != nil {
			p.sequence++
		}
	case *kmsg.FetchResponse:
		p.fetchSession, p.fetchEpoch = resp.SessionID, p.fetchEpoch+1
	case *kmsg.ShareGroupHeartbeatResponse:
		p.shareMemberEpoch = resp.MemberEpoch
	case *kmsg.ShareFetchResponse:
		for _, topic := range resp.Topics {
			p.acquired = append(p.acquired, topic.Partitions[0].AcquiredRecords...)
		}
	}
}

// firstErrorCode returns the first error code other than 0 in a response, at any depth.
func firstErrorCode(v reflect.Value) int16 {
	var children []reflect.Value
	switch {
	case v.Kind() == reflect.Struct:
		if code := v.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
			return int16(code.Int())
		}
		for i := range v.NumField() {
			children = append(children, v.Field(i))
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			children = append(children, v.Index(i))
		}
	}
	for _, child := range children {
		if code := firstErrorCode(child); code != 0 {
			return code
		}
	}
	return 0
}
