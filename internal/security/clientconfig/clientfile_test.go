package clientconfig

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"chronik/internal/base/testkit"
)

// writeCertificate writes a certificate and its key into dir.
func writeCertificate(t *testing.T, dir string) (cert, key string) {
	t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "billing"},
		NotAfter:              time.Now().Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, k.Public(), k)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "ca.der"), string(der))
	cert = write(t, filepath.Join(dir, "ca.crt"),
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	key = write(t, filepath.Join(dir, "client.key"),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})))
	return cert, key
}

func write(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const java = `# saved by a Java developer
bootstrap.servers=kafka-1:9092,kafka-2:9092
security.protocol=SASL_SSL
sasl.mechanism = SCRAM-SHA-512
ssl.truststore.type=PEM
ssl.truststore.location=ca.crt
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
  username="billing" \
  password="p\\"w =;1";
acks=all
`

const librdkafka = `security.protocol=sasl_ssl
sasl.mechanisms=SCRAM-SHA-512
sasl.username=billing
sasl.password=p"w =;1
ssl.ca.location=ca.crt
metadata.broker.list=kafka-1:9092,kafka-2:9092
`

// TestRead checks that the files of Java clients and of librdkafka are read as people save them.
func TestRead(t *testing.T) {
	dir := t.TempDir()
	writeCertificate(t, dir)
	for name, text := range map[string]string{
		"Java":       java,
		"librdkafka": librdkafka,
		"Windows":    "\ufeff" + strings.ReplaceAll(java, "\n", "\r\n"),
		"UTF-16":     encodeUTF16("\ufeff" + librdkafka),
		"quotes":     strings.NewReplacer("SASL_SSL", `"SASL_SSL"`, "ca.crt", "'ca.crt' ").Replace(java),
		"colons": strings.Replace(strings.Replace(java, "security.protocol=", "security.protocol: ", 1),
			"sasl.mechanism = ", "sasl.mechanism\t", 1),
		"DER":           strings.Replace(java, "ca.crt", "ca.der", 1),
		"single quotes": strings.NewReplacer(`"billing"`, `'billing'`, "username=", "username = ").Replace(java),
	} {
		f, err := Read(write(t, filepath.Join(dir, "client.properties"), text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got := []string{f.Bootstrap, f.Mechanism, f.User, f.Password}
		if !slices.Equal(got, []string{"kafka-1:9092,kafka-2:9092", ScramSHA512, "billing", `p"w =;1`}) ||
			f.TLS == nil || f.TLS.RootCAs == nil {
			t.Errorf("%s: %+v", name, f)
		}
		if len(f.Options()) != 2 {
			t.Errorf("%s: %d options", name, len(f.Options()))
		}
	}
}

func encodeUTF16(text string) string {
	var b strings.Builder
	for _, u := range utf16.Encode([]rune(text)) {
		b.Write([]byte{byte(u), byte(u >> 8)})
	}
	return b.String()
}

// TestReadOthers checks client certificates, certificates inside the file, tokens, and files without security.
func TestReadOthers(t *testing.T) {
	dir := t.TempDir()
	cert, key := writeCertificate(t, dir)
	both, err := os.ReadFile(cert)
	if err != nil {
		t.Fatal(err)
	}
	inline := strings.ReplaceAll(string(both), "\n", "\\n\\\n  ")
	private, err := os.ReadFile(key)
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "both.pem"), string(private)+string(both))
	for name, c := range map[string]struct {
		text string
		ok   func(*File) bool
	}{
		"empty": {
			"", func(f *File) bool { return f.TLS == nil && f.Mechanism == "" && len(f.Options()) == 0 },
		},
		"plaintext": {"security.protocol=PLAINTEXT\n", func(f *File) bool { return f.TLS == nil }},
		"system's CAs": {
			"security.protocol=SSL", func(f *File) bool { return f.TLS != nil && f.TLS.RootCAs == nil },
		},
		"CA in the file": {
			"security.protocol=SSL\nssl.truststore.certificates=" + inline,
			func(f *File) bool { return f.TLS.RootCAs != nil },
		},
		"Java's keystore": {
			"security.protocol=SSL\nssl.keystore.location=both.pem",
			func(f *File) bool { return len(f.TLS.Certificates) == 1 },
		},
		"librdkafka's files": {
			"security.protocol=ssl\nssl.certificate.location=ca.crt\nssl.key.location=client.key",
			func(f *File) bool { return len(f.TLS.Certificates) == 1 },
		},
		"without names": {
			"security.protocol=SSL\nssl.endpoint.identification.algorithm=",
			func(f *File) bool { return f.TLS.VerifyConnection != nil },
		},
		"PLAIN": {
			"security.protocol=SASL_SSL\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule " +
				"required username=a password=b;",
			func(f *File) bool { return f.Mechanism == Plain && f.User == "a" && f.Password == "b" },
		},
		"token": {
			"security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file://" +
				write(t, filepath.Join(dir, "token"), "abc\n"),
			func(f *File) bool {
				r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://localhost/", nil)
				return err == nil && f.Authorize(r) == nil && r.Header.Get("Authorization") == "Bearer abc"
			},
		},
	} {
		f, err := Read(write(t, filepath.Join(dir, "client.properties"), c.text))
		if err != nil || !c.ok(f) {
			t.Errorf("%s: %v, %+v", name, err, f)
		}
	}
}

// TestReadErrors checks that an error names the line, the setting and the way out, and never has the password (rule
// A22).
func TestReadErrors(t *testing.T) {
	dir := t.TempDir()
	writeCertificate(t, dir)
	write(t, filepath.Join(dir, "store.jks"), "\xfe\xed\xfe\xed\x00\x00\x00\x02")
	write(t, filepath.Join(dir, "locked.key"),
		"-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n")
	const user = "\nsasl.username=billing\nsasl.password=geheim\n"
	for _, text := range []string{
		"security.protocol=TLS" + user,
		"\nsasl.mechanism=PLAIN" + user,
		"security.protocol=SASL_SSL\nsasl.mechanism=GSSAPI" + user,
		"security.protocol=SASL_SSL",
		"security.protocol=SASL_SSL\nsasl.username=a",
		"security.protocol=SASL_SSL\nsasl.jaas.config=X required username=a password=\"geheim;",
		"security.protocol=SASL_SSL\nsasl.jaas.config=X required username=a password=“geheim”;",
		"security.protocol=SASL_SSL\nsasl.jaas.config=X required username=a password=geheim==;",
		"security.protocol=SSL\nssl.truststore.location=none.crt",
		"security.protocol=SSL\nssl.truststore.location=store.jks",
		"security.protocol=SSL\nssl.certificate.location=ca.crt\nssl.key.location=locked.key",
		"security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\n" +
			"sasl.oauthbearer.token.endpoint.url=https://login.example.com",
		`security.protocol=\u12`,
		"security.protocol=SSL\n\x80\x00",
	} {
		_, err := Read(write(t, filepath.Join(dir, "client.properties"), text))
		wantError(t, text, err)
	}
}

// FuzzRead reads a client file, and a shared credentials file of AWS, with any content.
func FuzzRead(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(java))
	f.Add([]byte(librdkafka))
	f.Add([]byte(msk))
	f.Add([]byte(profiles))
	f.Add([]byte("a\\\n\\u00e4:\\"))
	path := filepath.Join(f.TempDir(), "client.properties")
	f.Setenv("AWS_SHARED_CREDENTIALS_FILE", path)
	f.Setenv("AWS_CONFIG_FILE", path)
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if keys, err := readProfile("default"); err == nil && keys.SecretKey == "" {
			t.Fatalf("a profile without a secret key: %+v", keys)
		}
		got, err := Read(path)
		if err == nil && got.Password == "" && !slices.Contains([]string{"", OAuthBearer, AWSMSKIAM}, got.Mechanism) {
			t.Fatalf("a login without a password: %+v", got)
		}
	})
}

// TestPrint checks that Read understands the files that Print writes, with any characters in the password.
func TestPrint(t *testing.T) {
	dir := t.TempDir()
	ca, _ := writeCertificate(t, dir)
	for _, format := range []string{"java", "librdkafka"} {
		want := File{
			Bootstrap: "a:1,b:2",
			TLS:       &tls.Config{MinVersion: tls.VersionTLS12},
			CA:        ca,
			Mechanism: ScramSHA512,
			User:      "Zoë",
			Password:  `a\b"c'=;#ü😀`,
		}
		var text strings.Builder
		if err := want.Print(&text, format); err != nil {
			t.Fatal(err)
		}
		got, err := Read(write(t, filepath.Join(dir, format), text.String()))
		if err != nil {
			t.Fatalf("%s: %v\n%s", format, err, text.String())
		}
		texts := func(f *File) []string { return []string{f.Bootstrap, f.CA, f.Mechanism, f.User, f.Password} }
		if !slices.Equal(texts(got), texts(&want)) || got.TLS == nil {
			t.Errorf("%s: %+v\n%s", format, got, text.String())
		}
	}
	for _, format := range Formats() {
		var text strings.Builder
		if err := (&File{Bootstrap: "a:1", Mechanism: ScramSHA256, User: "u", Password: "p"}).Print(&text,
			format); err != nil || !strings.Contains(text.String(), "a:1") {
			t.Errorf("%s: %v, %s", format, err, text.String())
		}
	}
}

func TestExtensionsGoWithTheToken(t *testing.T) {
	dir := t.TempDir()
	login := "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file://" +
		write(t, filepath.Join(dir, "token"), "abc") + "\n"
	for _, line := range []string{
		"sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required " +
			`extension_logicalCluster="lkc-1" extension_identityPoolId="pool-2";`,
		"sasl.oauthbearer.extensions=logicalCluster=lkc-1,identityPoolId=pool-2",
	} {
		f, err := Read(write(t, filepath.Join(dir, "client.properties"), login+line))
		testkit.NoErr(t, err)
		_, first, err := f.SASL().Authenticate(t.Context(), "kafka1:9092")
		testkit.NoErr(t, err)
		for _, want := range []string{"\x01logicalCluster=lkc-1\x01", "\x01identityPoolId=pool-2\x01"} {
			if !strings.Contains(string(first), want) {
				t.Errorf("%s: the login is %q", line, first)
			}
		}
	}
	_, err := Read(write(t, filepath.Join(dir, "client.properties"), login+"sasl.oauthbearer.extensions=auth=x"))
	testkit.GoldenErr(t, "a reserved name", err)
}
