package sasl

import (
	"bytes"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	client "github.com/twmb/franz-go/pkg/sasl/scram"

	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
)

// users is a Users for tests, with one verifier for each name.
type users struct {
	secret string
	of     map[string]Verifier // by "mechanism name"
	old    map[string][]Verifier
}

func (u *users) Secret() []byte { return []byte(u.secret) }

func (u *users) Verifier(mechanism, user string) (Verifier, bool) {
	v, ok := u.of[mechanism+" "+user]
	return v, ok
}

func (u *users) Old(mechanism, user string) []Verifier {
	return slices.Clone(u.old[mechanism+" "+user])
}

func (u *users) Exists(user string) bool {
	for key := range u.of {
		if _, name, _ := strings.Cut(key, " "); name == user {
			return true
		}
	}
	return false
}

func (u *users) Shapes(string) (all []Shape) {
	for _, v := range u.of {
		all = append(all, v.Shape())
	}
	slices.SortFunc(all, CompareShapes)
	return all
}

func usersWith(tb testing.TB, mechanism, name, password string) *users {
	tb.Helper()
	v, err := NewVerifier(mechanism, password, GeneratedIterations)
	if err != nil {
		tb.Fatal(err)
	}
	return &users{secret: "cluster", of: map[string]Verifier{mechanism + " " + name: v}}
}

// login runs the client's side of a login with franz-go. It returns the number of tokens that the server answered.
func login(t *testing.T, x Exchange, with sasl.Mechanism) (answered int, err error) {
	t.Helper()
	session, token, err := with.Authenticate(t.Context(), "localhost:9092")
	if err != nil {
		t.Fatal(err)
	}
	for {
		answer, done, err := x.Next(t.Context(), token)
		if err != nil {
			return answered, err
		}
		answered++
		clientDone, next, err := session.Challenge(answer)
		if err != nil {
			t.Fatal("the client refused the server:", err)
		}
		if done != clientDone {
			t.Fatalf("server done: %t, client done: %t", done, clientDone)
		}
		if done {
			return answered, nil
		}
		token = next
	}
}

func scramClient(mechanism, name, password string) sasl.Mechanism {
	auth := client.Auth{User: name, Pass: password}
	if mechanism == ScramSHA256 {
		return auth.AsSha256Mechanism()
	}
	return auth.AsSha512Mechanism()
}

func TestOldPasswordIsValidUntilItEnds(t *testing.T) {
	const key = ScramSHA256 + " ada"
	u, passwords := usersWith(t, ScramSHA256, "ada", "new"), NewPasswords()
	v := u.of[key]
	salted := testkit.Must(SaltPasswordWith(ScramSHA256, "old", v.Salt, v.Iterations))
	old := testkit.Must(FromSalted(ScramSHA256, salted, v.Salt, v.Iterations))
	for _, valid := range [][]Verifier{{old}, nil} {
		u.old = map[string][]Verifier{key: valid}
		for password, want := range map[string]bool{"new": true, "old": valid != nil, "other": false} {
			_, err := login(t, NewScram(ScramSHA256, u), scramClient(ScramSHA256, "ada", password))
			plainErr := passwords.Check(t.Context(), u, "client", "ada", password)
			if (err == nil) != want || (plainErr == nil) != want {
				t.Errorf("%q with %d old passwords: SCRAM %v, PLAIN %v", password, len(valid), err, plainErr)
			}
		}
	}
}

func TestScram(t *testing.T) {
	for _, mechanism := range []string{ScramSHA256, ScramSHA512} {
		for _, name := range []string{"billing", "a,b=c", "=2C", "Jürgen", "User:x y"} {
			u := usersWith(t, mechanism, name, "s,e=crét")
			x := NewScram(mechanism, u)
			if _, err := login(t, x, scramClient(mechanism, name, "s,e=crét")); err != nil || x.User() != name {
				t.Errorf("%s %q: user %q, %v", mechanism, name, x.User(), err)
			}
			if _, err := login(t, NewScram(mechanism, u), scramClient(mechanism, name, "other")); !errors.Is(err,
				errWrongPassword) {
				t.Errorf("%s %q with a wrong password: %v", mechanism, name, err)
			}
		}
	}
}

// TestNonces checks that a login must repeat the server's nonce. librdkafka before 2.6.1 repeats its own nonce, too.
func TestNonces(t *testing.T) {
	u := usersWith(t, ScramSHA256, "admin", "right")
	v := u.of[ScramSHA256+" admin"]
	salted, err := SaltPasswordWith(ScramSHA256, "right", v.Salt, v.Iterations)
	if err != nil {
		t.Fatal(err)
	}
	h := hashes[ScramSHA256]
	for nonce, want := range map[string]bool{
		"OWN+SERVER": true, "OWN+OWN+SERVER": true, "OWN": false, "other+OWN+SERVER": false, "": false,
	} {
		x := NewScram(ScramSHA256, u).(*scram)
		answer, _, err := x.Next(t.Context(), []byte("n,,n=admin,r=abc"))
		if err != nil {
			t.Fatal(err)
		}
		unsigned := "c=biws,r=" +
			strings.NewReplacer("OWN", "abc", "SERVER", x.nonce[len("abc"):], "+", "").Replace(nonce)
		proof := mac(h, v.StoredKey, "n=admin,r=abc,"+string(answer)+","+unsigned)
		subtle.XORBytes(proof, proof, mac(h, salted, "Client Key"))
		_, done, err := x.Next(t.Context(), []byte(unsigned+",p="+base64.StdEncoding.EncodeToString(proof)))
		if done != want {
			t.Errorf("%q: %v", nonce, err)
		}
	}
}

// TestUnknownShape checks rule A5: the salts and iterations of unknown names look like those of users, whichever tool
// set their passwords.
func TestUnknownShape(t *testing.T) {
	u := &users{secret: "cluster", of: map[string]Verifier{}}
	if v := unknown(u, ScramSHA512, "x"); v.Shape() != (Shape{SaltBytes: acl.OwnSaltBytes, Iterations: GeneratedIterations}) {
		t.Errorf("without users: %+v", v.Shape())
	}
	want := map[Shape]int{}
	for i, v := range []Verifier{
		{Salt: make([]byte, 16), Iterations: 4096},
		{Salt: make([]byte, 16), Iterations: 16384},
		{Salt: []byte("4q1zx08d3ksl2m5n7b9v6c4x0"), Iterations: 4096},
		{Salt: make([]byte, 1024), Iterations: 8192},
	} {
		u.of[fmt.Sprint(i)] = v
		want[v.Shape()] = 0
	}
	for i := range 400 {
		v := unknown(u, ScramSHA512, fmt.Sprint("stranger", i))
		if _, ok := want[v.Shape()]; !ok {
			t.Fatalf("no user has %+v", v.Shape())
		}
		want[v.Shape()]++
	}
	for shape, n := range want {
		if n < 60 {
			t.Errorf("%d of 400 unknown names have %+v, a quarter of the users has it", n, shape)
		}
	}
}

// The log tells a user without a password for the mechanism from an unknown one. The client cannot (rule A5).
func TestUserWithoutPassword(t *testing.T) {
	all := usersWith(t, ScramSHA512, "imported", "right")
	all.of["none certified"] = Verifier{Iterations: GeneratedIterations}
	byScram := func(user string) error {
		_, err := login(t, NewScram(ScramSHA256, all), scramClient(ScramSHA256, user, "right"))
		return err
	}

	for want, err := range map[string]error{
		"the user has no password for this mechanism, only for SCRAM-SHA-512": byScram("imported"),
		"the user has no password": NewPasswords().Check(t.Context(), all, "", "certified", "right"),
		"unknown user":             byScram("stranger"),
	} {
		if err == nil || err.Error() != want {
			t.Fatalf("got %v, want %s", err, want)
		}
		if got := ForClient(err, ScramSHA256); got != ForClient(errWrongPassword, ScramSHA256) {
			t.Errorf("the client gets %q", got)
		}
	}
}

// TestUnknownName checks rule A5: an unknown name gets the same salt on each node and at each time, and its login fails
// at the same step as one with a wrong password.
func TestUnknownName(t *testing.T) {
	nodes := []*users{usersWith(t, ScramSHA256, "admin", "right"), usersWith(t, ScramSHA256, "admin", "right")}
	salts := map[string]bool{}
	for i := range 4 {
		x := NewScram(ScramSHA256, nodes[i%2])
		answer, _, err := x.Next(t.Context(), []byte("n,,n=stranger,r=abc"))
		if err != nil {
			t.Fatal(err)
		}
		_, salt, _ := strings.Cut(string(answer), ",")
		salts[salt] = true
	}
	if len(salts) != 1 {
		t.Errorf("%d salts and iterations: %v", len(salts), salts)
	}
	wrong, err := login(t, NewScram(ScramSHA256, nodes[0]), scramClient(ScramSHA256, "admin", "wrong"))
	if !errors.Is(err, errWrongPassword) {
		t.Fatal(err)
	}
	unknown, err := login(t, NewScram(ScramSHA256, nodes[0]), scramClient(ScramSHA256, "stranger", "wrong"))
	if !errors.Is(err, errUnknownUser) {
		t.Fatal(err)
	}
	if wrong != unknown {
		t.Errorf("%d answers with a wrong password, %d with an unknown name", wrong, unknown)
	}
	a := NewScram(ScramSHA256, nodes[0]).(*scram)
	b := NewScram(ScramSHA256, &users{secret: "another cluster"}).(*scram)
	for _, x := range []*scram{a, b} {
		if _, err := x.first("n,,n=stranger,r=abc"); err != nil {
			t.Fatal(err)
		}
	}
	if bytes.Equal(a.verifier.Salt, b.verifier.Salt) {
		t.Error("the salt does not depend on the cluster's secret")
	}
}

func TestBrokenScram(t *testing.T) {
	u := usersWith(t, ScramSHA256, "admin", "right")
	for _, first := range []string{
		"", "n", "n,,", ",,n=admin,r=x", "n,,n=admin", "n,,r=x,n=admin", "n,,n=,r=x", "n,,n=admin,r=", "n,,n=a=b,r=x",
		"n,,n=\x00,r=x", "n,,n=\xff,r=x",
		"p=tls-unique,,n=admin,r=x", "n,a=root,n=admin,r=x", "n,,m=ext,n=admin,r=x", "n,,n=admin,r=x\ny",
		"n,,n=" + strings.Repeat("a", 2000) + ",r=x", "n,,n=admin,r=" + strings.Repeat("a", 2000),
	} {
		if answer, done, err := NewScram(ScramSHA256, u).Next(t.Context(), []byte(first)); err == nil || done {
			t.Errorf("%.40q: answer %q", first, answer)
		}
	}
	for _, final := range []string{
		"", "c=biws", "c=biws,r=NONCE", "c=biws,r=NONCE,p=", "c=biws,r=NONCE,p=!", "c=biws,r=other,p=AAAA",
		"c=eSws,r=NONCE,p=AAAA", "p=AAAA", ",p=AAAA",
	} {
		x := NewScram(ScramSHA256, u).(*scram)
		if _, _, err := x.Next(t.Context(), []byte("n,,n=admin,r=x")); err != nil {
			t.Fatal(err)
		}
		if answer, done, err := x.Next(t.Context(), []byte(strings.ReplaceAll(final, "NONCE", x.nonce))); err == nil ||
			done {
			t.Errorf("%q: answer %q", final, answer)
		}
		if _, done, err := x.Next(t.Context(), nil); err == nil || done {
			t.Errorf("%q: a third token was accepted", final)
		}
	}
}

func TestPlain(t *testing.T) {
	u := usersWith(t, ScramSHA512, "admin", "right")
	p := NewPasswords()
	for token, valid := range map[string]bool{
		"\x00admin\x00right": true, "admin\x00admin\x00right": true, "\x00admin\x00wrong": false,
		"\x00other\x00right":     false,
		"root\x00admin\x00right": false, "admin\x00right": false, "": false,
		"\x00\x00right": false, "\x00admin\x00": false, "\x00admin\x00right\x00": false,
	} {
		for range 2 { // the second check may use the memory
			x := NewPlain(p, u, "127.0.0.1")
			_, done, err := x.Next(t.Context(), []byte(token))
			if done != valid {
				t.Errorf("%q: done %t, %v", token, done, err)
			}
			if !valid {
				testkit.GoldenErr(t, fmt.Sprintf("%q", token), err)
			}
		}
	}
	// A new password replaces the remembered one.
	u.of = usersWith(t, ScramSHA512, "admin", "new").of
	if err := p.Check(t.Context(), u, "127.0.0.1", "admin", "right"); !errors.Is(err, errWrongPassword) {
		t.Errorf("the old password: %v", err)
	}
}

// TestPasswordsOneAtATime checks rule A7: one check runs at a time, and a successful one is not repeated. It also
// checks rule A6: a client with many connections cannot keep another one waiting for more than one check.
func TestPasswordsOneAtATime(t *testing.T) {
	p := NewPasswords()
	var running, most atomic.Int32
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			_, err := p.check(t.Context(), fmt.Sprint(i), func() bool {
				most.Store(max(most.Load(), running.Add(1)))
				time.Sleep(100 * time.Microsecond)
				running.Add(-1)
				return true
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if most.Load() != 1 {
		t.Errorf("%d checks ran at the same time", most.Load())
	}

	u := usersWith(t, ScramSHA256, "admin", "right")
	if err := p.Check(t.Context(), u, "a", "admin", "right"); err != nil {
		t.Fatal(err)
	}
	other := "other"
	for p.lane(other) == p.lane("guesser") {
		other += "x"
	}
	p.turn <- struct{}{} // a check runs
	var guesses atomic.Int32
	for range 100 {
		wg.Go(func() {
			_, _ = p.check(t.Context(), "guesser", func() bool {
				guesses.Add(1)
				time.Sleep(time.Millisecond)
				return false
			})
		})
	}
	if err := p.Check(t.Context(), u, "a", "admin", "right"); err != nil { // it is remembered, so it does not wait
		t.Error(err)
	}
	wg.Go(func() {
		_, _ = p.check(t.Context(), other, func() bool {
			if n := guesses.Load(); n > 50 {
				t.Errorf("%d guesses of another client came first", n)
			}
			return true
		})
	})
	for deadline := time.Now().Add(30 * time.Second); len(p.lane(other)) == 0 ||
		len(p.lane("guesser")) == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the clients do not wait")
		}
	}
	<-p.turn
	wg.Wait()
}

func TestRememberedPasswordsAreBounded(t *testing.T) {
	p := NewPasswords()
	for i := range maxRemembered + 10 {
		p.remember([32]byte{byte(i), byte(i >> 8), byte(i >> 16)})
	}
	if len(p.seen) != maxRemembered {
		t.Errorf("%d are remembered", len(p.seen))
	}
}

func TestGuesses(t *testing.T) {
	var g Guesses
	now := time.Unix(1e9, 0)
	var delays []time.Duration
	for range 9 {
		delays = append(delays, g.Failed("10.0.0.1", "admin", now))
	}
	if got := fmt.Sprint(delays); got != "[100ms 200ms 400ms 800ms 1.6s 2s 2s 2s 2s]" {
		t.Error(got)
	}
	if d := g.Failed("10.0.0.2", "admin", now); d != firstDelay {
		t.Errorf("another address waits %s", d)
	}
	// A client cannot fill the memory, and cannot make the node forget its failures.
	for i := range 3 * maxGuesses {
		g.Failed("10.0.0.1", fmt.Sprint("user", i), now)
	}
	if len(g.pairs) > maxGuesses {
		t.Errorf("%d pairs", len(g.pairs))
	}
	if d := g.Failed("10.0.0.1", "admin", now); d != maxDelay {
		t.Errorf("after many other names, the delay is %s", d)
	}
	g.Succeeded("10.0.0.1", "admin")
	if d := g.Failed("10.0.0.1", "admin", now); d != firstDelay {
		t.Errorf("after a login, the delay is %s", d)
	}
}

func FuzzScram(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("n,,n=admin,r=x", "c=biws,r=NONCE,p=AAAA")
	f.Add("y,a=admin,n=admin,r=x,e=1", "c=eSxhPWFkbWluLA==,r=NONCE,e=1,p=AAAA")
	f.Add("n,,n==2C,r=", ",p=")
	u := usersWith(f, ScramSHA256, "admin", "right")
	f.Fuzz(func(t *testing.T, first, final string) {
		defer testkit.Bound(t, 20*(len(first)+len(final)))()
		x := NewScram(ScramSHA256, u).(*scram)
		if _, done, _ := x.Next(t.Context(), []byte(first)); done {
			t.Fatal("logged in without a proof")
		}
		if _, done, _ := x.Next(t.Context(), []byte(strings.ReplaceAll(final, "NONCE", x.nonce))); done {
			t.Fatal("logged in without the password")
		}
	})
}
