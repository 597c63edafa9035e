package clientconfig

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

const kafkaLogin = "security.protocol=SASL_SSL\nsasl.username=kafka\nsasl.password=secret\n"

func registryOf(t *testing.T, text, address string) (Registry, error) {
	t.Helper()
	f, err := Read(write(t, filepath.Join(t.TempDir(), "client.properties"), text))
	testkit.NoErr(t, err)
	return f.Registry(testkit.Must(url.Parse(address)), []string{"SASL_SSL://Broker:9092", "127.0.0.1:9092"})
}

// TestRegistryLogin checks which server gets which login.
func TestRegistryLogin(t *testing.T) {
	const own = "basic.auth.user.info=me:a:b\n"
	const named = "schema.registry.url=https://one:8081, https://two:8081/\n"
	for _, c := range []struct{ text, url, want string }{
		{kafkaLogin, "https://broker:8081", "kafka:secret"},
		{kafkaLogin, "https://localhost:8081", "kafka:secret"},
		{kafkaLogin, "http://broker:8081", ""},
		{kafkaLogin, "https://other:8081", ""},
		{kafkaLogin + named, "https://one:8081", ""},
		{strings.Replace(kafkaLogin, "_SSL", "_PLAINTEXT", 1), "https://broker:8081", ""},
		{kafkaLogin + named + "basic.auth.credentials.source=sasl_inherit", "https://two:8081", "kafka:secret"},
		{kafkaLogin + named + "basic.auth.credentials.source=SASL_INHERIT", "https://other:8081", ""},
		{kafkaLogin + own, "https://broker:8081", "me:a:b"},
		{own, "http://other", "me:a:b"},
		{"schema.registry." + own + named, "https://one:8081", "me:a:b"},
		{own + named, "http://one:8081", ""},
		{own + named, "https://one:8082", ""},
		{own + "basic.auth.credentials.source=URL", "https://other", ""},
		{"bearer.auth.token=abc", "https://other", "Bearer abc"},
	} {
		reg, err := registryOf(t, c.text, c.url)
		r := &http.Request{Header: http.Header{}}
		if err == nil && reg.Authorize != nil {
			err = reg.Authorize(r)
		}
		got := r.Header.Get("Authorization")
		if user, password, ok := r.BasicAuth(); ok {
			got = user + ":" + password
		}
		if err != nil || got != c.want {
			t.Errorf("%s with\n%s\ngot %q, %v; want %q", c.url, c.text, got, err, c.want)
		}
	}
}

// TestInvalidRegistrySettings checks that Read accepts a file with wrong settings for a registry, and Registry does not.
func TestInvalidRegistrySettings(t *testing.T) {
	for _, text := range []string{
		"basic.auth.user.info=secret",
		"basic.auth.credentials.source=USER_INFO",
		"basic.auth.credentials.source=SASL_INHERIT",
		"basic.auth.credentials.source=other",
		"bearer.auth.credentials.source=OAUTHBEARER",
		"bearer.auth.credentials.source=STATIC_TOKEN",
		"bearer.auth.credentials.source=SASL_OAUTHBEARER_INHERIT",
		"\nschema.registry.ssl.truststore.location=none.jks",
	} {
		_, err := registryOf(t, text, "https://other")
		testkit.GoldenErr(t, text, err)
		if strings.Contains(fmt.Sprint(err), "secret") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestRegistryTLS(t *testing.T) {
	cert, key := writeCertificate(t, t.TempDir())
	other, _ := writeCertificate(t, t.TempDir())
	kafka := "security.protocol=SSL\nssl.ca.location=" + cert + "\nssl.certificate.location=" + cert +
		"\nssl.key.location=" + key + "\nssl.endpoint.identification.algorithm=\n"
	for _, c := range []struct {
		text, url, ca string
		anyName       bool
	}{
		{kafka, "https://broker", cert, true},
		{kafka, "https://other", cert, false},
		{kafka + "schema.registry.ssl.truststore.location=" + other, "https://broker", other, false},
	} {
		reg, err := registryOf(t, c.text, c.url)
		testkit.NoErr(t, err)
		block, _ := pem.Decode(testkit.Must(os.ReadFile(c.ca)))
		_, err = testkit.Must(x509.ParseCertificate(block.Bytes)).Verify(x509.VerifyOptions{Roots: reg.TLS.RootCAs})
		if err != nil || reg.TLS.InsecureSkipVerify != c.anyName || len(reg.TLS.Certificates) != 1 {
			t.Errorf("%s with\n%s\n%v, %+v", c.url, c.text, err, reg.TLS)
		}
	}
}
