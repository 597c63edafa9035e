package clientconfig

import (
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func wantRefusal(t *testing.T, text, want string) {
	t.Helper()
	_, err := readText(t, text)
	if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "geheim") {
		t.Errorf("%q: %v, want %s", text, err, want)
	}
}

// TestStores reads the files that keytool and openssl have written.
func TestStores(t *testing.T) {
	t.Chdir("testdata/stores")
	inline := func(name string) string { // all lines become one
		return strings.ReplaceAll(strings.TrimSpace(string(testkit.Must(os.ReadFile(name)))), "\n", " \\\n  ")
	}
	const (
		ssl, trust, keys = "security.protocol=SSL", "\nssl.truststore.location=", "\nssl.keystore.location="

		trustPassword = "\nssl.truststore.password=geheim"
		storePassword = "\nssl.keystore.password=geheim"
		keyPassword   = "\nssl.key.password=geheim-key"
		pair          = "\nssl.certificate.location=client.crt\nssl.key.location="
	)
	for _, text := range []string{
		trust + "trust.p12" + trustPassword + keys + "key.p12" + storePassword,
		trust + "key.p12" + trustPassword + pair + "aes.key" + keyPassword,
		trust + "trust.jks" + trustPassword + keys + "key.jks" + storePassword + "-ü" + keyPassword,
		trust + "trust.jks" + pair + "des.key" + keyPassword,
		"\nssl.truststore.certificates=" + inline("ca.crt") + "\nssl.keystore.certificate.chain=" +
			inline("client.crt") + "\nssl.keystore.key=" + inline("aes.key") + keyPassword,
	} {
		f, err := readText(t, ssl+text)
		if err != nil {
			t.Errorf("%.150q: %v", text, err)
			continue
		}
		own := f.TLS.Certificates[0]
		_, err = own.Leaf.Verify(x509.VerifyOptions{Roots: f.TLS.RootCAs, CurrentTime: own.Leaf.NotBefore})
		if err != nil || own.Leaf.Subject.CommonName != "billing" || len(own.Certificate) > 2 || f.CA != "" {
			t.Errorf("%.150q: %v, %d certificates, CA %q", text, err, len(own.Certificate), f.CA)
		}
	}
	for text, want := range map[string]string{
		trust + "trust.p12":                       "ssl.truststore.password: the password is missing or wrong",
		trust + "trust.jks" + trustPassword + "x": ":3: ssl.truststore.password: the password is missing or wrong",
		keys + "key.p12" + storePassword + "x":    "ssl.keystore.password: the password is missing or wrong",
		keys + "key.jks" + storePassword + "-ü":   "ssl.key.password: the password of the key is missing or wrong",
		pair + "aes.key" + keyPassword + "x":      "ssl.key.password: the password of the key is missing or wrong",
		pair + "scrypt.key" + keyPassword:         "does not support the encryption of this key",
		keys + "trust.jks" + storePassword:        "the store has no private key",
		"\nssl.keystore.type=PKCS11":              "does not support PKCS11",
	} {
		wantRefusal(t, ssl+text, want)
	}
}

const plainLogin = "security.protocol=SASL_PLAINTEXT\nsasl.jaas.config=PlainLoginModule required username=a "

func TestProviders(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("APP_PW", "geheim")
	write(t, "secrets", "pw = geheim\n")
	write(t, "pw", "geheim\n")
	const providers = `config.providers=env, f,dir,vault
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.env.param.allowlist.pattern=APP_.*
config.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.dir.param.allowed.paths=.
config.providers.vault.class=VaultProvider
group.id=${vault:not:needed}
`
	for text, want := range map[string]string{
		"${env:APP_PW}": "geheim", "${f:secrets:pw}-${dir:.:pw}": "geheim-geheim", "${a:b}": "${a:b}",
	} {
		if f, err := readText(t, providers+plainLogin+`password="`+text+`";`); err != nil || f.Password != want {
			t.Errorf("%s: %v, %+v", text, err, f)
		}
	}
	for text, want := range map[string]string{
		"${env:APP_NONE}": ":10: sasl.jaas.config: ${env:APP_NONE}: the environment variable is not set",
		"${env:PATH}":     "allowlist.pattern", "${dir:..:pw}": "allowed.paths", "${dir:.:../pw}": "name of a file",
		"${f:secrets:x}": "no such property", "${vault:a:b}": "does not support the class VaultProvider",
		"${file:secrets:pw}": "config.providers does not name",
	} {
		wantRefusal(t, providers+plainLogin+`password="`+text+`";`, want)
	}
}

func TestSyntaxOfJava(t *testing.T) {
	const servers = "bootstrap.servers=SASL_SSL://127.0.0.1:1,in-1://[::1]:2\n"
	for text, want := range map[string]string{
		"password=\"gr\xfcn\";":                         "grün",
		`password="a’b//c";`:                            "a’b//c",
		`password="a\\tb\\101\\q";`:                     "a\tbAq",
		`password="new" /* it's not password="old" */;`: "new",
		"password=b;\nsasl.mechanism=PLAIN\\":           "b",
	} {
		f, err := readText(t, servers+plainLogin+text)
		if err != nil || f.Password != want || f.Bootstrap != "127.0.0.1:1,[::1]:2" {
			t.Errorf("%q: %v, %+v", text, err, f)
		}
	}
	wantRefusal(t, plainLogin+"password=geheim tokenauth=true;", "delegation tokens")
	wantRefusal(t, plainLogin+";\nsasl.client.callback.handler.class=Own", "cannot run a class")
	wantRefusal(t, strings.Replace(plainLogin, "PlainLogin", "Krb5Login", 1)+";", "GSSAPI")
}
