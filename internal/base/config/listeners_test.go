package config

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"chronik/internal/base/hint"
)

const secure = `
[kafka]
listen = "0.0.0.0:9092"
advertised = "chronik"
security = "SASL_SSL + PLAINTEXT"
listeners = [
  "OUTSIDE=SASL_SSL://0.0.0.0:9094?advertised=kafka-1.example.com:30094&cert=public%2C1.crt&key=a+b.key",
  "host=plaintext://127.0.0.1:19092",
  "six=ssl://[::]:9096?advertised=[2001:db8::1]",
]
mechanisms = ["scram-sha-512", "plain"]
[tls]
cert = "node.crt"
key = "node.key"
`

func TestListeners(t *testing.T) {
	c, err := load(t, secure, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := []Listener{
		{
			Name:       "main",
			Accepts:    "plaintext+sasl_ssl",
			Listen:     "0.0.0.0:9092",
			Advertised: "chronik:9092",
			Cert:       "node.crt",
			Key:        "node.key",
		},
		{
			Name:       "outside",
			Accepts:    "sasl_ssl",
			Listen:     "0.0.0.0:9094",
			Advertised: "kafka-1.example.com:30094",
			Cert:       "public,1.crt",
			Key:        "a+b.key",
		},
		{Name: "host", Accepts: "plaintext", Listen: "127.0.0.1:19092", Advertised: "127.0.0.1:19092"},
		{
			Name:       "six",
			Accepts:    "ssl",
			Listen:     "[::]:9096",
			Advertised: "[2001:db8::1]:9096",
			Cert:       "node.crt",
			Key:        "node.key",
		},
	}
	if got := c.AllListeners(); !reflect.DeepEqual(got, want) {
		t.Errorf("\n got %+v\nwant %+v", got, want)
	}
	if main := want[0].Accepts; !main.Plaintext() || !main.TLS() || !main.SASL(true) || main.SASL(false) {
		t.Errorf("%s: wrong protocols", main)
	}
	var b bytes.Buffer
	if err := c.Print(&b); err != nil {
		t.Fatal(err)
	}
	again, err := load(t, b.String(), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := again.AllListeners(); !reflect.DeepEqual(got, want) {
		t.Errorf("printed and loaded:\n got %+v\nwant %+v", got, want)
	}
}

func TestWrongSecurity(t *testing.T) {
	const files = "tls.cert=c;tls.key=k"
	for _, tc := range []struct{ flags, msg, hint string }{
		{
			"kafka.listeners=OUTSIDE://0.0.0.0:9094",
			`flag --set: kafka.listeners: "OUTSIDE://0.0.0.0:9094": want name=protocol://host:port`,
			"outside=sasl_ssl://",
		},
		{
			"kafka.listeners=a b=ssl://h:1",
			`flag --set: kafka.listeners: "a b=ssl://h:1": the name may have letters, digits, hyphens, dots and underscores`, "",
		},
		{
			"kafka.listeners=a=tls://h:1",
			`flag --set: kafka.listeners: listener a: "tls" is none of plaintext, ssl, sasl_plaintext, sasl_ssl`, "",
		},
		{"kafka.listeners=a=ssl://h", `flag --set: kafka.listeners: listener a: want host:port, got "h"`, ""},
		{
			"kafka.listeners=a=ssl://h:1?adv=x",
			`flag --set: kafka.listeners: listener a: "adv" is no parameter: want advertised, cert or key`, "",
		},
		{"kafka.listeners=a=ssl://h:1?cert=", `flag --set: kafka.listeners: listener a: cert has no value`, ""},
		{"kafka.listeners=a=ssl://h:1?cert=a&cert=b", `flag --set: kafka.listeners: listener a: cert is set twice`, ""},
		{
			"kafka.listeners=a=ssl://h:1?cert=5%",
			`flag --set: kafka.listeners: listener a: cert: a percent sign is written as %25`, "",
		},
		{
			"kafka.listeners=main=plaintext://h:1", `kafka.listeners (flag --set): two listeners have the name main`,
			"own name",
		},
		{
			"kafka.listeners=a=plaintext://h:1,A=plaintext://h:2",
			`kafka.listeners (flag --set): two listeners have the name a`, "own name",
		},
		{
			"kafka.listeners=a=plaintext://127.0.0.1:9092",
			`kafka.listen and kafka.listeners (flag --set) both listen on 127.0.0.1:9092`, "own port",
		},
		{
			"kafka.listeners=a=plaintext://:9292?advertised=h",
			`admin.listen and kafka.listeners (flag --set) both listen on :9292`, "own port",
		},
		{
			"kafka.listeners=a=plaintext://h:1,b=plaintext://:1?advertised=h",
			`kafka.listeners (flag --set) and kafka.listeners (flag --set) both listen on :1`, "own port",
		},
		{
			"kafka.listeners=a=plaintext://:1",
			`kafka.listeners (flag --set): listener a is at :1, and no client can connect to that address`,
			"a=plaintext://:1?advertised=broker-1.example.com:1",
		},
		{
			"kafka.listeners=a=plaintext://:1?advertised=0.0.0.0",
			`kafka.listeners (flag --set): listener a advertises 0.0.0.0:1, and no client can connect to that address`,
			"",
		},
		{
			"kafka.listeners=a=plaintext://:1?advertised=$(POD).x",
			`kafka.listeners (flag --set): listener a: advertised: "$(POD).x:1": "$(POD).x" is no host name`, "",
		},
		{
			"kafka.security=tls",
			`flag --set: kafka.security: "tls" is none of plaintext, ssl, sasl_plaintext, sasl_ssl`, "",
		},
		{
			"kafka.security=ssl+sasl_ssl",
			`flag --set: kafka.security: "ssl+sasl_ssl": only one protocol without TLS and one with TLS can share a port`, "",
		},
		{
			"kafka.security=plaintext+plaintext",
			`flag --set: kafka.security: "plaintext+plaintext": only one protocol without TLS and one with TLS can share a port`, "",
		},
		{
			"kafka.security=sasl_ssl", `kafka.security (flag --set) accepts TLS, but tls.cert and tls.key are empty`,
			"chronik cert node",
		},
		{
			"kafka.listeners=a=ssl://h:1?cert=x",
			`kafka.listeners (flag --set): listener a has only one of certificate and key`, "chronik cert node",
		},
		{"tls.cert=x", `tls.cert (flag --set) is x, but tls.key is empty`, ""},
		{"tls.key=x", `tls.key (flag --set) is x, but tls.cert is empty`, ""},
		{"raft.tls=required;" + files, `raft.tls (flag --set) is required, but tls.ca is empty`, "chronik cert node"},
		{"admin.security=users", `admin.security (flag --set) is users, but tls.cert is empty`, ""},
		{
			"kafka.client_cert=required", `kafka.client_cert (flag --set) is required, but no listener accepts TLS`,
			"ssl or sasl_ssl",
		},
		{
			"kafka.client_cert=required;kafka.security=ssl;" + files,
			`kafka.client_cert (flag --set) is required, but tls.client_ca and tls.ca are empty`, "tls.client_ca",
		},
		{
			"kafka.mechanisms=GSSAPI",
			`flag --set: kafka.mechanisms: "GSSAPI" is none of SCRAM-SHA-256, SCRAM-SHA-512, PLAIN, OAUTHBEARER`, "",
		},
		{
			"kafka.mechanisms=;kafka.security=sasl_plaintext",
			`kafka.security (flag --set) accepts SASL authentication, but kafka.mechanisms (flag --set) is empty`,
			"SCRAM-SHA-256,SCRAM-SHA-512",
		},
		{
			"kafka.mechanisms=PLAIN;kafka.security=sasl_plaintext",
			`kafka.security (flag --set) accepts SASL authentication without TLS, but kafka.mechanisms (flag --set) has only PLAIN, which needs TLS`, "sasl_ssl",
		},
		{
			"kafka.mechanisms=OAUTHBEARER", `kafka.mechanisms (flag --set) has OAUTHBEARER, but oauth.keys is empty`,
			"JWKS",
		},
		{"oauth.keys=http://h/keys", `flag --set: oauth.keys: want a file or an https URL`, ""},
	} {
		t.Run(tc.flags, func(t *testing.T) {
			flags := map[string]string{}
			for _, kv := range strings.Split(tc.flags, ";") {
				k, v, _ := strings.Cut(kv, "=")
				flags[k] = v
			}
			_, err := load(t, "", nil, flags)
			var e *hint.Error
			if !errors.As(err, &e) {
				t.Fatalf("loaded, want: %s", tc.msg)
			}
			if e.Msg != tc.msg || !strings.Contains(e.Advice(), tc.hint) {
				t.Errorf("\n got %s (%s)\nwant %s (%s)", e.Msg, e.Hint, tc.msg, tc.hint)
			}
		})
	}
}

// The command that creates certificates reads settings that name none yet.
func TestNoCertificates(t *testing.T) {
	flags := map[string]string{"kafka.security": "sasl_ssl", "raft.tls": "required", "admin.security": "users"}
	if _, err := Load(LoadOptions{Flags: flags, NoCertificates: true}); err != nil {
		t.Error(err)
	}
}

// A22: no setting accepts a secret, and the error does not contain it.
func TestSecretsInSettings(t *testing.T) {
	const secret = "hunter2"
	for name, value := range map[string]string{
		"object_store.url": "s3://user:" + secret + "@bucket",
		"auth.first_user":  "admin:" + secret,
		"oauth.keys":       "https://user:" + secret + "@idp/keys",
		"tls.key":          "-----BEGIN PRIVATE KEY-----\n" + secret,
		"kafka.listeners":  "a=ssl://h:1?cert=x&key=-----BEGIN PRIVATE KEY-----" + secret,
	} {
		_, err := load(t, "", nil, map[string]string{name: value})
		if err == nil || strings.Contains(err.Error()+hint.Of(err), secret) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, parameters := range []string{"secret_key=" + secret, "a;b=" + secret, "endpoint=http://u:" + secret + "@h"} {
		_, err := load(t, "", nil, map[string]string{"object_store.url": "s3://bucket?" + parameters})
		if err == nil || strings.Contains(err.Error()+hint.Of(err), secret) {
			t.Errorf("%s: %v", parameters, err)
		}
	}
}

// A file whose name has a colon is still possible.
func TestFirstUserFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a:b")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := load(t, "", nil, map[string]string{"auth.first_user": file}); err != nil {
		t.Error(err)
	}
}
