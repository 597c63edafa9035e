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
	"chronik/internal/base/testkit"
)

const secure = `
[kafka]
listen = "0.0.0.0:9092"
advertised = "chronik"
security = "SASL_SSL + PLAINTEXT"
client_cert = "none"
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
	for _, settings := range []string{
		"kafka.listeners=OUTSIDE://0.0.0.0:9094",
		"kafka.listeners=a b=ssl://h:1",
		"kafka.listeners=a=tls://h:1",
		"kafka.listeners=a=ssl://h",
		"kafka.listeners=a=ssl://h:1?adv=x",
		"kafka.listeners=a=ssl://h:1?cert=",
		"kafka.listeners=a=ssl://h:1?cert=a&cert=b",
		"kafka.listeners=a=ssl://h:1?cert=5%",
		"kafka.listeners=main=plaintext://h:1",
		"kafka.listeners=a=plaintext://h:1,A=plaintext://h:2",
		"kafka.listeners=a=plaintext://127.0.0.1:9092",
		"kafka.listeners=a=plaintext://:9292?advertised=h",
		"kafka.listeners=a=plaintext://h:1,b=plaintext://:1?advertised=h",
		"kafka.listeners=a=plaintext://:1",
		"kafka.listeners=a=plaintext://:1?advertised=0.0.0.0",
		"kafka.listeners=a=plaintext://:1?advertised=$(POD).x",
		"kafka.security=tls",
		"kafka.security=ssl+sasl_ssl",
		"kafka.security=plaintext+plaintext",
		"kafka.security=sasl_ssl",
		"kafka.listeners=a=ssl://h:1?cert=x",
		"tls.cert=x",
		"tls.key=x",
		"raft.tls=required;" + files,
		"admin.security=users",
		"kafka.client_cert=required",
		"kafka.client_cert=required;kafka.security=ssl;" + files,
		"kafka.mechanisms=GSSAPI",
		"kafka.mechanisms=;kafka.security=sasl_plaintext",
		"kafka.mechanisms=PLAIN;kafka.security=sasl_plaintext",
		"kafka.mechanisms=OAUTHBEARER",
		"oauth.keys=http://h/keys",
	} {
		t.Run(settings, func(t *testing.T) {
			flags := map[string]string{}
			for _, kv := range strings.Split(settings, ";") {
				k, v, _ := strings.Cut(kv, "=")
				flags[k] = v
			}
			_, err := load(t, "", nil, flags)
			var e *hint.Error
			if !errors.As(err, &e) {
				t.Fatalf("got %v, want an error with advice", err)
			}
			testkit.Golden(t, "", e.Msg+"\n"+e.Advice())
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
