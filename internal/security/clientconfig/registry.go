package clientconfig

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"chronik/internal/base/config"
)

const (
	registryPrefix = "schema.registry."

	basicSource  = "basic.auth.credentials.source"
	basicLogin   = "basic.auth.user.info"
	bearerSource = "bearer.auth.credentials.source"
	bearerToken  = "bearer.auth.token"
)

// Registry has the settings for connections to one server of a schema registry.
type Registry struct {
	// TLS is nil for the CAs of the system.
	TLS *tls.Config
	// Authorize adds the login to a request. It is nil without a login.
	Authorize func(*http.Request) error
}

// RegistryURL returns the value of schema.registry.url. It is empty without the setting or without a file.
func (f *File) RegistryURL() (string, error) {
	if f == nil {
		return "", nil
	}
	urls, _, err := (&reader{f: f, found: f.found}).text(registryPrefix + "url")
	return urls, err
}

// Registry returns the settings for the registry at u. brokers are the addresses of the cluster that the file is for.
// Read does not check these settings, because an error in them must not stop a command that needs no registry.
//
// The file's settings for a registry count for the servers in its schema.registry.url, and without that setting for
// every server. The login for Kafka is sent only if the file asks for it, or over TLS to the host of a broker.
func (f *File) Registry(u *url.URL, brokers []string) (reg Registry, err error) {
	if f == nil {
		return reg, nil
	}
	named, err := f.namesRegistry(u)
	if err != nil {
		return reg, err
	}
	r := &reader{f: f, found: f.found}
	if named {
		if reg.Authorize, err = r.registryLogin(); err != nil {
			return reg, err
		}
	}
	if u.Scheme != "https" {
		return reg, nil
	}
	onBroker := f.TLS != nil && slices.ContainsFunc(brokers, func(addr string) bool { return sameHost(addr, u) })
	if onBroker && reg.Authorize == nil && f.Mechanism != "" && f.Mechanism != AWSMSKIAM {
		reg.Authorize = f.Authorize
	}
	reg.TLS = f.TLS.Clone()
	if !onBroker && f.TLS != nil {
		reg.TLS, err = r.foreignTLS()
	}
	if named && err == nil {
		reg.TLS, err = r.registryTLS(reg.TLS)
	}
	return reg, err
}

// namesRegistry reports whether the file's settings for a registry are meant for the server at u.
func (f *File) namesRegistry(u *url.URL) (bool, error) {
	urls, err := f.RegistryURL()
	return urls == "" || slices.ContainsFunc(config.List(urls), func(text string) bool {
		own, err := url.Parse(text)
		return err == nil && own.Scheme == u.Scheme && sameHost(own.Host, u) && own.Port() == u.Port()
	}), err
}

// sameHost reports whether an address, with or without a port, has the host of u.
func sameHost(addr string, u *url.URL) bool {
	addr = WithoutProtocols(addr)
	loopback := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	a, b := strings.ToLower((&url.URL{Host: addr}).Hostname()), strings.ToLower(u.Hostname())
	return a == b || (loopback(a) && loopback(b))
}

// registrySetting returns a setting that clients accept with and without the prefix, and its name.
func (r *reader) registrySetting(name string) (value, fullName string, err error) {
	if _, ok := r.found[registryPrefix+name]; ok {
		name = registryPrefix + name
	}
	value, err = r.provided(name)
	if plain, err := config.Plain(value); err == nil { // a password may begin or end with a quote
		value = plain
	}
	return value, name, err
}

// registryLogin returns the login that the file names for a registry, or nil.
func (r *reader) registryLogin() (func(*http.Request) error, error) {
	basic, basicName, err1 := r.registrySetting(basicSource)
	bearer, bearerName, err2 := r.registrySetting(bearerSource)
	login, loginName, err3 := r.registrySetting(basicLogin)
	token, _, err4 := r.registrySetting(bearerToken)
	if err := cmp.Or(err1, err2, err3, err4); err != nil {
		return nil, err
	}
	basic, bearer = strings.ToUpper(basic), strings.ToUpper(bearer)
	switch {
	case !slices.Contains([]string{"", "URL", "USER_INFO", "SASL_INHERIT"}, basic):
		return nil, r.errorf(basicName, "", "want USER_INFO, SASL_INHERIT or URL")
	case !slices.Contains([]string{"", "STATIC_TOKEN", "SASL_OAUTHBEARER_INHERIT"}, bearer):
		return nil, r.errorf(bearerName, "chronik does not fetch tokens",
			"want STATIC_TOKEN or SASL_OAUTHBEARER_INHERIT")
	case basic == "SASL_INHERIT" && r.f.Password == "":
		return nil, r.errorf(basicName, "", "the file has no password for Kafka")
	case bearer == "SASL_OAUTHBEARER_INHERIT" && r.f.Mechanism != OAuthBearer:
		return nil, r.errorf(bearerName, "", "the file has no token for Kafka")
	case basic == "SASL_INHERIT" || bearer == "SASL_OAUTHBEARER_INHERIT":
		return r.f.Authorize, nil
	case token != "":
		return func(req *http.Request) error {
			req.Header.Set("Authorization", "Bearer "+token)
			return nil
		}, nil
	case bearer != "":
		return nil, r.errorf(bearerName, "", "%s is missing", bearerToken)
	case basic == "URL" || basic+login == "":
		return nil, nil
	}
	user, password, ok := strings.Cut(login, ":")
	if !ok {
		return nil, r.errorf(loginName, "", "want USER:PASSWORD")
	}
	return func(req *http.Request) error {
		req.SetBasicAuth(user, password)
		return nil
	}, nil
}

// foreignTLS returns the settings for a host that is not known to be a broker. It may be a load balancer with the CA of
// the cluster, or a public service. The exceptions that the file makes for the certificates of brokers do not count.
func (r *reader) foreignTLS() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: r.f.TLS.Certificates}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	c.RootCAs = pool
	_, err = (&reader{f: &File{Path: r.f.Path, stored: r.f.stored, found: r.found}, found: r.found}).addCA(pool)
	return c, err
}

// registryTLS returns base with the changes that the settings schema.registry.ssl.* make. base may be nil.
func (r *reader) registryTLS(base *tls.Config) (*tls.Config, error) {
	own := &reader{
		f: &File{Path: r.f.Path, stored: r.f.stored, found: r.found}, found: properties{}, prefix: registryPrefix,
	}
	for name, p := range r.found {
		if short, ok := strings.CutPrefix(name, registryPrefix); ok {
			own.found[short] = p
		}
	}
	if err := own.readTLS(); err != nil || base == nil {
		return own.f.TLS, err
	}
	c := own.f.TLS
	if c.RootCAs == nil && !c.InsecureSkipVerify {
		c.InsecureSkipVerify, c.VerifyConnection = base.InsecureSkipVerify, base.VerifyConnection
	}
	c.RootCAs = cmp.Or(c.RootCAs, base.RootCAs)
	if c.Certificates == nil {
		c.Certificates = base.Certificates
	}
	return c, nil
}
