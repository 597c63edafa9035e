package clientconfig

// This file finds what the author of a file has meant, and the reader has not understood. Unknown names alone are no
// error, because the file may also serve an application.

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"chronik/internal/base/config"
)

// subject is something that a file says about the cluster or the identity.
type subject struct {
	// names are the settings that are read. foreign has those of other libraries and frameworks.
	names, foreign []string
}

var (
	brokers = subject{
		[]string{"bootstrap.servers", "metadata.broker.list"},
		[]string{"bootstrap", "bootstrap.server", "bootstrap.address", "brokers", "broker.list", "kafka.url"},
	}
	saslUser    = subject{[]string{"sasl.jaas.config", "sasl.username"}, []string{"sasl.plain.username"}}
	certificate = subject{
		[]string{
			"ssl.keystore.location", "ssl.certificate.location", "ssl.keystore.certificate.chain", "ssl.certificate.pem",
		},
		[]string{"ssl.certfile"},
	}
	subjects = []subject{
		brokers, saslUser, certificate,
		{names: []string{"security.protocol"}},
		{names: []string{"sasl.mechanism", "sasl.mechanisms"}},
		{names: []string{registryPrefix + "url"}},
		{
			[]string{"ssl.truststore.location", "ssl.ca.location", "ssl.truststore.certificates", "ssl.ca.pem"},
			[]string{"ssl.cafile"},
		},
	}
)

// propertyName matches the form that the names of Java's client and of librdkafka have.
var propertyName = regexp.MustCompile(`^([a-z][\w-]*(\.[\w-]+)+|acks|retries|debug|partitioner|log_level)$`)

// first returns the first of the names that has a value, or "".
func (all properties) first(names ...string) string {
	for _, name := range names {
		if all[name].value != "" {
			return name
		}
	}
	return ""
}

// lookalike returns a property that is not read, but seems to be about a subject of which the file says nothing else.
// meant is the name that would be read. It is empty if there is no such property.
func (all properties) lookalike(s subject) (_ property, meant string) {
	if all.first(s.names...) != "" {
		return property{}, ""
	}

	for _, key := range slices.Sorted(maps.Keys(all)) {
		if slices.Contains(s.names, key) || strings.HasPrefix(key, registryPrefix+"ssl.") {
			continue
		}
		resembles := func(name string) bool {
			return strings.HasSuffix(withoutSeparators(key), withoutSeparators(name)) || config.Resembles(key, name)
		}
		if i := slices.IndexFunc(s.names, resembles); i >= 0 || slices.ContainsFunc(s.foreign, resembles) {
			return all[key], s.names[max(i, 0)]
		}
	}
	return property{}, ""
}

// withoutSeparators returns what a name has in common with its spellings in Spring, JSON and environment variables.
func withoutSeparators(name string) string {
	return strings.Map(func(r rune) rune {
		if r < 'a' || r > 'z' {
			return -1
		}
		return r
	}, strings.ToLower(name))
}

// UnreadBrokers returns the value and the line of a setting that seems to name brokers, but is not read. The line is 0
// if there is none, or if the file also has bootstrap.servers.
func (f *File) UnreadBrokers() (addrs string, line int) {
	p, _ := f.found.lookalike(brokers)
	return p.value, p.line
}

// IsForeign reports whether the file has content, but no line with the form of a client property.
func (f *File) IsForeign() bool {
	for name, p := range f.found {
		if propertyName.MatchString(name) && (p.value != "" || slices.Contains(brokers.names, name)) {
			return false
		}
	}
	return len(f.found) > 0
}

// HasEmptyBrokers reports whether the file has the setting for the brokers, but without a value.
func (f *File) HasEmptyBrokers() bool {
	return f.Bootstrap == "" && slices.ContainsFunc(brokers.names, func(name string) bool {
		_, named := f.found[name]
		return named
	})
}

// IsBlank reports whether the file says nothing about a cluster or an identity.
func (f *File) IsBlank() bool {
	return f.found.first(basicLogin, bearerToken, registryPrefix+basicLogin, registryPrefix+bearerToken) == "" &&
		!slices.ContainsFunc(subjects, func(s subject) bool { return f.found.first(s.names...) != "" })
}

func (r *reader) warnf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.warnings, text) {
		r.warnings = append(r.warnings, text)
	}
}

// warnOfUnread adds the warnings for a file that has been read. They cite no unknown name, which may be a secret.
func (r *reader) warnOfUnread() {
	if r.f.IsForeign() {
		r.warnf("%s has no client properties, and has no effect", r.f.Path)
	}
	for _, s := range subjects {
		if p, meant := r.found.lookalike(s); meant != "" {
			r.warnf("%s:%d: this setting is not read; did you mean %s?", r.f.Path, p.line, meant)
		}
	}

	unused := func(cause string, names ...string) {
		if name := r.found.first(names...); name != "" {
			r.warnf("%s:%d: %s has no effect %s", r.f.Path, r.found[name].line, name, cause)
		}
	}
	if r.f.Mechanism == "" {
		unused("with security.protocol="+r.f.protocol(), saslUser.names...)
	} else if r.found.first("sasl.jaas.config") != "" && r.found["sasl.username"].value != r.f.User {
		unused("beside sasl.jaas.config", "sasl.username")
	}
	if r.f.TLS == nil {
		unused("with security.protocol="+r.f.protocol(), certificate.names...)
	} else if len(r.f.TLS.Certificates) == 0 {
		unused("without a certificate", "ssl.key.location", "ssl.key.pem", "ssl.keystore.key")
	}

	// The files for a registry are opened only when they are needed, which is too late for a warning.
	for _, name := range slices.Sorted(maps.Keys(r.found)) {
		if strings.HasPrefix(name, registryPrefix+"ssl.") && strings.HasSuffix(name, ".location") {
			r.path(r.found[name].value)
		}
	}
}
