package clientconfig

import (
	"crypto/x509"
	"os"
	"strings"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
)

func wantRefusal(t *testing.T, name, text string) {
	t.Helper()
	_, err := readText(t, text)
	wantError(t, name, err)
}

// wantError compares an error and its hint with the golden file. The error must not have the password.
func wantError(t *testing.T, name string, err error) {
	t.Helper()
	if err == nil || strings.Contains(err.Error(), "geheim") {
		t.Errorf("%q: %v", name, err)
		return
	}
	testkit.Golden(t, name, err.Error()+"\n"+hint.Of(err))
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
	for _, text := range []string{
		trust + "trust.p12",
		trust + "trust.jks" + trustPassword + "x",
		keys + "key.p12" + storePassword + "x",
		keys + "key.jks" + storePassword + "-ü",
		pair + "aes.key" + keyPassword + "x",
		pair + "scrypt.key" + keyPassword,
		keys + "trust.jks" + storePassword,
		"\nssl.keystore.type=PKCS11",
	} {
		wantRefusal(t, text, ssl+text)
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
	for _, text := range []string{
		"${env:APP_NONE}", "${env:PATH}", "${dir:..:pw}", "${dir:.:../pw}", "${f:secrets:x}", "${vault:a:b}",
		"${file:secrets:pw}",
	} {
		wantRefusal(t, text, providers+plainLogin+`password="`+text+`";`)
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
	wantRefusal(t, "delegation token", plainLogin+"password=geheim tokenauth=true;")
	wantRefusal(t, "callback handler", plainLogin+";\nsasl.client.callback.handler.class=Own")
	wantRefusal(t, "Kerberos", strings.Replace(plainLogin, "PlainLogin", "Krb5Login", 1)+";")
}

func TestMissingLineBreakShowsNoSecret(t *testing.T) {
	for _, text := range []string{
		"security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.username=bob sasl.password=hidden\n",
		"security.protocol=SSL\nssl.ca.location=ca.pemssl.key.password=hidden\n",
	} {
		if _, err := readText(t, text); err == nil || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%q: %v", text, err)
		}
	}

	_, err := readText(t, "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.username=bob\nsasl.password=a.secret=b\n")
	testkit.NoErr(t, err)
}
