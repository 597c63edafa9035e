//go:build long

package peers

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
	"chronik/test/lib/harness/apache"
)

// Random decisions: rounds of new ACLs with questions about them.
const (
	decisionRounds    = 2000
	decisionsPerRound = 100
)

// anyOperations are operations that follow from no other. Kafka's answer about any resource leaves out those that
// follow.
var anyOperations = []acl.Operation{acl.Read, acl.Write, acl.Create, acl.Delete, acl.Alter, acl.AlterConfigs}

// TestDecisions compares random decisions with Kafka's StandardAuthorizer. There is one difference, on purpose (rule
// A16): Kafka ignores an ACL for all names, even one that denies, when the name of the resource begins with a star and
// has more characters.
func TestDecisions(t *testing.T) {
	needJava(t)
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	q := &askedAccess{rand: rand.New(rand.NewPCG(seed, 0))}
	for range decisionRounds {
		q.round()
	}
	cmd := exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-cp",
		apache.ClassPath(t, apache.Newest), filepath.Join("testdata", "Decisions.java"))
	cmd.Stdin, cmd.Stderr = &q.input, os.Stderr
	out, err := cmd.Output()
	testkit.NoErr(t, err)
	answers := strings.Fields(string(out))
	if len(answers) != len(q.asked) {
		t.Fatalf("%d answers to %d questions", len(answers), len(q.asked))
	}
	allowed, starred := 0, 0
	for i, a := range q.asked {
		if answers[i] == "yes" {
			allowed++
		}
		switch {
		case (answers[i] == "yes") == a.allowed:
		case len(a.name) > 1 && strings.HasPrefix(a.name, acl.Wildcard):
			starred++
		default:
			t.Errorf("Kafka answers %s to %s", answers[i], a.text)
		}
	}
	t.Logf("%d decisions, %d allowed; %d differences in names that begin with a star", len(answers), allowed, starred)
	if allowed < len(answers)/20 || allowed > len(answers)/2 {
		t.Errorf("%d of %d questions are allowed: too few or too many for a comparison", allowed, len(answers))
	}
}

// askedAccess is the input of testdata/Decisions.java, with Chronik's answers.
type askedAccess struct {
	rand  *rand.Rand
	input bytes.Buffer
	asked []asked
}

type asked struct {
	name, text string
	allowed    bool
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// name returns one of few names, so that ACLs and questions often match.
func (q *askedAccess) name() string {
	if q.rand.IntN(10) == 0 {
		return acl.Wildcard
	}
	var b strings.Builder
	for range 1 + q.rand.IntN(4) {
		b.WriteString(pick(q.rand, "a", "a", "b", "b", "é", "*"))
	}
	return b.String()
}

func (q *askedAccess) typ() acl.Resource {
	return pick(q.rand, acl.Topic, acl.Topic, acl.Group, acl.TransactionalID)
}

func (q *askedAccess) operation() acl.Operation {
	return acl.Read + acl.Operation(q.rand.IntN(int(acl.IdempotentWrite-acl.Read)+1))
}

// hosts are written as Java writes them.
var hosts = []string{"10.0.0.1", "10.0.0.2", "0:0:0:0:0:0:0:1"}

func (q *askedAccess) round() {
	fmt.Fprintln(&q.input, "new")
	var acls []acl.ACL
	for range q.rand.IntN(12) {
		a := acl.ACL{
			Resource:   q.typ(),
			Name:       q.name(),
			Pattern:    pick(q.rand, acl.Literal, acl.Prefixed),
			Principal:  pick(q.rand, "User:a", "User:b", acl.Everybody),
			Host:       pick(q.rand, acl.Wildcard, acl.Wildcard, hosts[0], hosts[1], hosts[2]),
			Operation:  pick(q.rand, acl.All, q.operation()),
			Permission: pick(q.rand, acl.Allow, acl.Allow, acl.Deny),
		}
		if slices.Contains(acls, a) {
			continue // Kafka's controller would not store it
		}
		acls = append(acls, a)
		fmt.Fprintf(&q.input, "acl\t%d\t%s\t%d\t%s\t%s\t%d\t%d\n", a.Resource, a.Name, a.Pattern, a.Principal, a.Host,
			a.Operation, a.Permission)
	}
	fmt.Fprintln(&q.input, "load")
	rules := acl.New(acls, []string{"User:root"})
	for i := range decisionsPerRound {
		user, host := pick(q.rand, "a", "a", "b", "c", "root"), pick(q.rand, hosts...)
		ask := acl.Question{
			Principal: acl.PrincipalOf(acl.User(user)),
			Host:      netip.MustParseAddr(host),
			Resource:  q.typ(),
			Operation: q.operation(),
			Name:      q.name(),
		}
		if i%10 == 0 {
			ask.Name, ask.Operation = "", pick(q.rand, anyOperations...)
			fmt.Fprintf(&q.input, "any\t%d\t%s\t%s\t%d\n", ask.Resource, user, host, ask.Operation)
			q.answer(&ask, acls, rules.DecideAny(ask).Allowed)
			continue
		}
		fmt.Fprintf(&q.input, "ask\t%d\t%s\t%s\t%s\t%d\n", ask.Resource, ask.Name, user, host, ask.Operation)
		q.answer(&ask, acls, rules.Decide(ask).Allowed)
	}
}

func (q *askedAccess) answer(ask *acl.Question, acls []acl.ACL, allowed bool) {
	q.asked = append(q.asked, asked{ask.Name, fmt.Sprintf("%+v, Chronik %v, with %v", *ask, allowed, acls), allowed})
}
