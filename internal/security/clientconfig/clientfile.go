package clientconfig

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
)

// The mechanisms of SASL that a file can name.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER"
	AWSMSKIAM   = "AWS_MSK_IAM"
)

var mechanisms = []string{ScramSHA512, ScramSHA256, Plain, OAuthBearer, AWSMSKIAM}

// mechanismOfModule has the classes of sasl.jaas.config that belong to only one mechanism.
var mechanismOfModule = map[string]string{
	"PlainLoginModule": Plain, "OAuthBearerLoginModule": OAuthBearer, "IAMLoginModule": AWSMSKIAM,
	"Krb5LoginModule": "GSSAPI",
}

// File has the settings of a client.
type File struct {
	Path string
	// Bootstrap is the addresses of brokers, separated by commas. It may be empty.
	Bootstrap string
	// TLS is nil for connections without TLS.
	TLS *tls.Config
	// CA is the path of the file with the CAs. It is empty if the file names none, or contains them itself.
	CA string
	// TrustStore replaces CA if that file is a store of Java, which other clients cannot read.
	TrustStore string
	// Certificate is the path of the client's certificate or key store. It is empty if the file names none.
	Certificate string
	// Mechanism is empty if the client does not log in.
	Mechanism string
	User      string
	Password  string
	// TokenFile has the token for OAuthBearer. It is read at each login, because tokens end soon.
	TokenFile string
	// Extensions go with the token (KIP-342). Confluent Cloud needs some.
	Extensions map[string]string
	// AWSProfile names the keys for AWSMSKIAM in the shared credentials file. It may be empty.
	AWSProfile string

	// Warnings names the settings that do not take effect as they seem to. They contain no secret.
	Warnings []string

	stored bool       // see ReadStored
	data   []byte     // the content of the file
	found  properties // for the settings of a schema registry, which are read when they are needed

	once sync.Once
	http *http.Client
}

// Read reads the file at path. Errors name the file and the line, and never contain a password.
// A relative path in it begins in the working directory, as for other clients, or else beside the file.
func Read(path string) (*File, error) { return readFile(path, false) }

// ReadStored is Read for the file of a profile or a mirror, which must mean the same in each working directory.
// A relative path in it begins beside the file. Only if nothing is there does the working directory count, with a
// warning.
func ReadStored(path string) (*File, error) { return readFile(path, true) }

func readFile(path string, stored bool) (*File, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, hint.With(fmt.Errorf("cannot read the client properties file: %w",
			err), "--client or CHRONIK_CLIENT names it")
	}
	return readData(path, data, stored)
}

func readData(path string, data []byte, stored bool) (*File, error) {
	found, err := parseFile(path, data)
	if err != nil {
		return nil, err
	}
	r := &reader{f: &File{Path: path, stored: stored, data: data, found: found}, found: found}
	if err := r.read(); err != nil {
		return nil, err
	}

	r.warnOfUnread()
	r.f.Warnings = r.warnings
	return r.f, nil
}

// reader turns properties into a File.
type reader struct {
	f     *File
	found properties
	// prefix is the beginning that the names have in the file, and not in found.
	prefix   string
	warnings []string
}

// errorf returns an error about the property name, with its line.
func (r *reader) errorf(name, advice, format string, args ...any) error {
	place := r.f.Path
	if p, ok := r.found[name]; ok {
		place = fmt.Sprintf("%s:%d", place, p.line)
	}
	return hint.With(fmt.Errorf("%s: %s: %w", place, r.prefix+name, fmt.Errorf(format, args...)), advice)
}

// text returns the first of the named properties that exists, without quotes around it, and its name.
func (r *reader) text(names ...string) (value, name string, err error) {
	for _, name := range names {
		if _, ok := r.found[name]; ok {
			if value, err = r.provided(name); err != nil {
				return "", name, err
			}
			if value, err = config.Plain(value); err != nil {
				return "", name, r.errorf(name, "", "%w", err)
			}
			return value, name, nil
		}
	}
	return "", names[0], nil
}

var listenerName = regexp.MustCompile(`[\w.%-]+://`)

// WithoutProtocols removes the protocol from each address of a list, such as SSL://HOST:9093. Kafka's tools ignore it.
func WithoutProtocols(addrs string) string { return listenerName.ReplaceAllString(addrs, "") }

func (r *reader) read() (err error) {
	if r.f.Bootstrap, _, err = r.text("bootstrap.servers", "metadata.broker.list"); err != nil {
		return err
	}
	r.f.Bootstrap = WithoutProtocols(r.f.Bootstrap)
	protocol, _, err := r.text("security.protocol")
	if err != nil {
		return err
	}
	useTLS, useSASL := false, false
	switch strings.ToUpper(protocol) {
	case "", "PLAINTEXT":
	case "SSL":
		useTLS = true
	case "SASL_PLAINTEXT":
		useSASL = true
	case "SASL_SSL":
		useTLS, useSASL = true, true
	default:
		return r.errorf("security.protocol", "", "%s: want SASL_SSL, SSL, SASL_PLAINTEXT or PLAINTEXT",
			firstWord(protocol))
	}
	if protocol == "" {
		for _, name := range []string{
			"sasl.jaas.config", "sasl.username", "sasl.mechanism", "ssl.truststore.location", "ssl.ca.location",
		} {
			if _, ok := r.found[name]; ok { // other clients would connect in plaintext, which is never meant
				return r.errorf("security.protocol", "usually it is security.protocol=SASL_SSL",
					"it is missing, but there is %s", name)
			}
		}
	}
	if useTLS {
		if err := r.readTLS(); err != nil {
			return err
		}
	}
	if useSASL {
		return r.readLogin()
	}
	return nil
}

// readLogin reads the settings of SASL.
func (r *reader) readLogin() error {
	l, err := r.readCredentials()
	if err != nil {
		return err
	}
	mechanism, name, err := r.text("sasl.mechanism", "sasl.mechanisms")
	if err != nil {
		return err
	}
	mechanism = strings.ToUpper(mechanism)
	if mechanism == "" {
		mechanism = mechanismOfModule[l.module]
	}
	mechanism = cmp.Or(mechanism, ScramSHA512)
	if !slices.Contains(mechanisms, mechanism) {
		return r.errorf(name, "", "%s: want one of %s", firstWord(mechanism), strings.Join(mechanisms, ", "))
	}
	r.f.Mechanism = mechanism
	const handler = "sasl.client.callback.handler.class"
	switch {
	case mechanism == OAuthBearer:
		return cmp.Or(r.readToken(), r.readExtensions(l))
	case mechanism == AWSMSKIAM:
		return r.readMSK(l)
	case strings.EqualFold(l.options["tokenauth"], "true"):
		return r.errorf("sasl.jaas.config", "authenticate as a user", "chronik does not support delegation tokens")
	case r.f.Password == "" && r.found[handler].value != "":
		return r.errorf(handler, "put the credentials into sasl.jaas.config", "chronik cannot run a class of Java")
	case r.f.User == "":
		return r.errorf("sasl.jaas.config",
			`it is org.apache.kafka.common.security.scram.ScramLoginModule required username="…" password="…"; or set sasl.username and sasl.password`,
			"there is no user name")
	case r.f.Password == "":
		return r.errorf("sasl.jaas.config", "", "there is no password for the user %s", r.f.User)
	}
	return nil
}

// readCredentials reads the user and the password from the setting of Java, or from those of librdkafka.
func (r *reader) readCredentials() (login, error) {
	jaas, name, err := r.text("sasl.jaas.config")
	if err != nil {
		return login{}, err
	}
	if jaas == "" {
		if r.f.User, _, err = r.text("sasl.username"); err == nil {
			r.f.Password, err = r.provided("sasl.password") // quotes belong to it, as in librdkafka
		}
		return login{}, err
	}
	l, err := parseLogin(jaas)
	if err != nil {
		return l, r.errorf(name, "", "%w", err)
	}
	r.f.User, r.f.Password = l.options["username"], l.options["password"]
	return l, nil
}

func (r *reader) readToken() error {
	const name = "sasl.oauthbearer.token.endpoint.url"
	url, _, err := r.text(name)
	if err != nil {
		return err
	}
	path, ok := strings.CutPrefix(url, "file:")
	path = strings.TrimPrefix(path, "//")
	if !ok || !strings.HasPrefix(path, "/") {
		return r.errorf(name, "write the token to a file and name it: "+name+"=file:///path/of/token",
			"chronik reads tokens only from a file")
	}
	r.f.TokenFile = path
	return nil
}

// The forms of an extension's name and value (RFC 7628).
var (
	extensionName  = regexp.MustCompile(`^[A-Za-z]+$`)
	extensionValue = regexp.MustCompile(`^[\x20-\x7e\t\r\n]+$`)
)

// readExtensions reads the SASL extensions from the options of Java's login, or from the setting of librdkafka.
func (r *reader) readExtensions(l login) error {
	text, setting, err := r.text("sasl.oauthbearer.extensions")
	if err != nil {
		return err
	}
	all := map[string]string{}
	for _, pair := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' }) {
		name, value, _ := strings.Cut(pair, "=")
		all[strings.TrimSpace(name)] = strings.TrimSpace(value)
	}
	for option, value := range l.options {
		if name, ok := strings.CutPrefix(option, "extension_"); ok {
			all[name], setting = value, "sasl.jaas.config"
		}
	}
	for name, value := range all {
		if !extensionName.MatchString(name) || name == "auth" || !extensionValue.MatchString(value) {
			return r.errorf(setting, "",
				"the extension %q: want a name of letters other than auth, and a value in ASCII", name)
		}
	}
	r.f.Extensions = all
	return nil
}

// path returns the path of a file that a property names. See Read and ReadStored.
func (r *reader) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}

	beside := filepath.Join(filepath.Dir(r.f.Path), name)
	here, hereErr := os.Stat(name)
	there, thereErr := os.Stat(beside)
	switch {
	case r.f.stored && hereErr == nil && errors.Is(thereErr, os.ErrNotExist):
		r.warnf("%s: %s is not beside this file, so the one in the working directory is used; write an absolute path",
			r.f.Path, name)
	case r.f.stored, hereErr != nil && thereErr == nil:
		return beside
	case hereErr == nil && thereErr == nil && !os.SameFile(here, there):
		r.warnf("%s: %s is taken from the working directory, although %s exists, too; write an absolute path",
			r.f.Path, name, beside)
	}
	return name
}

// firstWord returns the beginning of a wrong value for an error. If a line break is missing, the rest is the next
// setting, which may be a password.
func firstWord(value string) string {
	if at := strings.IndexAny(value, " \t\n=:"); at >= 0 {
		return value[:at] + " ..."
	}
	return value
}
