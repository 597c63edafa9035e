package auth

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/config"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/security/sasl"
	"chronik/internal/server/admin"
	"chronik/internal/server/wire"
)

// Logins checks the logins of Kafka clients with the cluster's users.
type Logins struct {
	cfg       *config.Config
	accepts   map[string]config.Protocols // by listener
	image     func() *metadata.Image
	passwords *sasl.Passwords
	tokens    *tokens
	guesses   sasl.Guesses
	shapes    atomic.Pointer[shapes]
	audit     *audit.Log
	counts    *prometheus.CounterVec // by mechanism and result
}

var _ wire.Logins = (*Logins)(nil)

// NewLoginCounts registers counters that begin at 0, so that the first failed login is an increase.
func NewLoginCounts(reg *prometheus.Registry) *prometheus.CounterVec {
	counts := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_auth_logins_total", Help: "Authentications of clients by SASL mechanism and " +
			"result (ok, failed).",
	}, []string{"mechanism", "result"})
	for _, mechanism := range []string{sasl.ScramSHA256, sasl.ScramSHA512, sasl.Plain, sasl.OAuthBearer} {
		counts.WithLabelValues(mechanism, "ok")
		counts.WithLabelValues(mechanism, "failed")
	}
	reg.MustRegister(counts)
	return counts
}

// NewLogins returns the Logins for the listeners and mechanisms of the configuration. image returns the present users.
func NewLogins(
	cfg *config.Config, image func() *metadata.Image, log *audit.Log, counts *prometheus.CounterVec,
	logger *slog.Logger,
) *Logins {
	l := &Logins{
		cfg:       cfg,
		accepts:   map[string]config.Protocols{},
		image:     image,
		passwords: sasl.NewPasswords(),
		tokens:    newTokens(cfg.OAuth, image, logger),
		audit:     log,
		counts:    counts,
	}
	for _, one := range cfg.AllListeners() {
		l.accepts[one.Name] = one.Accepts
	}
	return l
}

// Required implements wire.Logins.
func (l *Logins) Required(c *acl.Client) bool { return !c.Local && l.accepts[c.Listener].SASL(c.TLS) }

// Mechanisms implements wire.Logins. PLAIN sends the password, so it needs TLS.
func (l *Logins) Mechanisms(c *acl.Client) []string {
	return slices.DeleteFunc(slices.Clone(l.cfg.Kafka.Mechanisms), func(m string) bool {
		return !c.TLS && m == sasl.Plain
	})
}

// Begin implements wire.Logins.
func (l *Logins) Begin(c *acl.Client, mechanism string) wire.Login {
	one := &login{Logins: l, client: c, mechanism: mechanism}
	switch mechanism {
	case sasl.Plain:
		one.exchange = sasl.NewPlain(l.passwords, l.users(), whence(c.Addr))
	case sasl.OAuthBearer:
		one.exchange = sasl.NewBearer(l.tokens.authenticate)
	default:
		one.exchange = sasl.NewScram(mechanism, l.users())
	}
	return one
}

func (l *Logins) users() users { return users{l.image().Security(), &l.shapes} }

// users is the cluster's users for package sasl.
type users struct {
	s      *metadata.Security
	shapes *atomic.Pointer[shapes]
}

// shapes has the shapes of the users' verifiers by mechanism, for one state of the metadata.
type shapes struct {
	of  *metadata.Security
	all map[string][]sasl.Shape
}

// Shapes implements sasl.Users.
func (u users) Shapes(mechanism string) []sasl.Shape {
	if known := u.shapes.Load(); known != nil && known.of == u.s {
		return known.all[mechanism]
	}
	next := &shapes{u.s, map[string][]sasl.Shape{}}
	for _, one := range u.s.Users {
		for m, v := range one.Verifiers {
			next.all[m] = append(next.all[m], sasl.Verifier(v).Shape())
		}
	}
	for _, all := range next.all {
		slices.SortFunc(all, sasl.CompareShapes)
	}
	u.shapes.Store(next)
	return next.all[mechanism]
}

// Secret implements sasl.Users.
func (u users) Secret() []byte { return u.s.Secret }

// Exists implements sasl.Users.
func (u users) Exists(user string) bool { return u.s.Users[user] != nil }

// Verifier implements sasl.Users.
func (u users) Verifier(mechanism, user string) (sasl.Verifier, bool) {
	if one := u.s.Users[user]; one != nil {
		v, ok := one.Verifier(mechanism)
		return sasl.Verifier(v), ok
	}
	return sasl.Verifier{}, false
}

// Old implements sasl.Users.
func (u users) Old(mechanism, user string) (valid []sasl.Verifier) {
	if one := u.s.Users[user]; one != nil {
		for _, old := range one.OldPasswords(time.Now()) {
			if v, ok := old.Verifiers[mechanism]; ok {
				valid = append(valid, sasl.Verifier(v))
			}
		}
	}
	return valid
}

// login is one login of a client.
type login struct {
	*Logins
	client    *acl.Client
	mechanism string
	exchange  sasl.Exchange
}

// Next implements wire.Login.
func (l *login) Next(ctx context.Context, token []byte) ([]byte, *acl.Client, error) {
	answer, done, err := l.exchange.Next(ctx, token)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, nil, err
	case errors.Is(err, sasl.ErrNoKeys):
		l.record(err)
		return nil, nil, wire.ErrLoginUndecided
	case err != nil:
		return nil, nil, l.failed(err)
	case !done:
		return answer, nil, nil
	}
	as := *l.client
	as.User, as.Until = l.exchange.User(), earliest(l.client.Until, l.exchange.Until())
	as.Groups = l.exchange.Groups() // those of an earlier login on the connection end here
	as.Token = l.mechanism == sasl.OAuthBearer
	as.Password = !as.Token
	if l.cfg.Kafka.Reauth > 0 {
		as.Until = earliest(as.Until, time.Now().Add(l.cfg.Kafka.Reauth))
	}
	l.guesses.Succeeded(whence(l.client.Addr), as.User)
	l.counts.WithLabelValues(l.mechanism, "ok").Inc()
	return answer, &as, nil
}

// Valid implements wire.Login. The users of tokens need not be known to the cluster.
func (l *login) Valid() bool {
	if l.mechanism == sasl.OAuthBearer {
		return l.tokens.checkName(l.image().Security(), l.exchange.User()) == nil
	}
	return l.image().Security().Users[l.exchange.User()] != nil
}

// Rejected implements wire.Login.
func (l *login) Rejected(reason error) { l.record(reason) }

// failed records a failed login and returns the error for the client.
func (l *login) failed(err error) error {
	l.record(err)
	user := l.exchange.User()
	return &wire.LoginError{
		Text: sasl.ForClient(err, l.mechanism), Delay: l.guesses.Failed(whence(l.client.Addr), user, time.Now()),
	}
}

func (l *login) record(failure error) {
	l.counts.WithLabelValues(l.mechanism, "failed").Inc()
	l.audit.LoginFailed(l.client, l.exchange.User(), l.mechanism, failure.Error())
}

// Password checks the password of c.User as PLAIN does, for the HTTP ports. After a failure, the caller waits. A
// node that is starting accepts the passwords that it knows, and cannot judge others.
func (l *Logins) Password(ctx context.Context, c *acl.Client, password string, starting bool) error {
	from, user := whence(c.Addr), c.User
	err := l.passwords.Check(ctx, l.users(), from, user, password)
	if err == nil {
		l.guesses.Succeeded(from, user)
		return nil
	}
	if ctx.Err() != nil {
		return err
	}

	forClient := errors.New(sasl.ForClient(err, "HTTP Basic"))
	if starting {
		err = admin.ErrUsersNotCurrent
		if l.image().ClusterID == "" {
			err = admin.ErrNoCluster
		}
		forClient = err
	}
	l.audit.LoginFailed(c, user, sasl.Plain, err.Error())
	task.Sleep(ctx, l.guesses.Failed(from, user, time.Now()))
	return forClient
}

// earliest returns the earlier of two times. The zero value is later than all others.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// whence returns the text under which failed logins from an address are counted. One machine often has all IPv6
// addresses with the same first 64 bits.
func whence(a netip.Addr) string {
	if a.Is6() {
		if p, err := a.Prefix(64); err == nil {
			return p.String()
		}
	}
	return a.String()
}
