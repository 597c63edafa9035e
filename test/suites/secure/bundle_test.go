//go:build long

package secure

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
	"chronik/internal/security/oidc/oidctest"
	"chronik/test/lib/harness"
)

// planted is a part of each secret that the test chooses. The rest names its place.
const planted = "Kastanie4711"

// awaitOutput repeats a command until its output has a text. On a busy machine, it may not find the nodes in time.
func awaitOutput(t *testing.T, c *harness.Cluster, want, client string, args ...string) (out string) {
	t.Helper()
	c.Eventually(2*time.Minute, "the command prints "+want, func() error {
		if out, _ = as(t, c, client, "", args...); !strings.Contains(out, want) {
			return errors.New(out)
		}
		return nil
	})
	return out
}

// takeBundle returns the unpacked files of a bundle. The profiles are unpacked, too.
func takeBundle(t *testing.T, c *harness.Cluster, client string, flags ...string) map[string]string {
	t.Helper()
	args := append([]string{"debug", "bundle", "-", "--cpu-profile", "1s"}, flags...)
	packed := awaitOutput(t, c, "index.json", client, args...)
	archive := testkit.Must(zip.NewReader(strings.NewReader(packed), int64(len(packed))))
	files := map[string]string{}
	for _, f := range archive.File {
		content := testkit.Must(fs.ReadFile(archive, f.Name))
		if strings.HasSuffix(f.Name, ".pprof") {
			content = testkit.Must(io.ReadAll(testkit.Must(gzip.NewReader(bytes.NewReader(content)))))
		}
		files[f.Name] = string(content)
	}
	return files
}

func wantTexts(t *testing.T, files map[string]string, name string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(files[name], text) {
			t.Errorf("%s lacks %q:\n%.3000s\n%s", name, text, files[name], files["index.json"])
		}
	}
}

// encodings returns the forms that a secret has within a longer text that was encoded.
func encodings(secret string) []string {
	b := []byte(secret)
	all := []string{secret, hex.EncodeToString(b), fmt.Sprintf("% x", b), strings.Trim(fmt.Sprintf("%d", b), "[]")}
	for skipped := range 3 {
		whole := b[skipped:][:(len(b)-skipped)/3*3]
		all = append(all, base64.StdEncoding.EncodeToString(whole), base64.URLEncoding.EncodeToString(whole))
	}
	return all
}

func wantNoSecrets(t *testing.T, files map[string]string, secrets []string) {
	t.Helper()
	for name, text := range files {
		text = strings.ToLower(text)
		for _, secret := range secrets {
			for _, form := range encodings(secret) {
				if at := strings.Index(text, strings.ToLower(form)); at >= 0 {
					t.Errorf("%s has a secret: %q", name, text[max(0, at-200):min(len(text), at+100)])
				}
			}
		}
	}
}

// TestBundle plants passwords, keys and records, and finds none of them in a bundle. Then it takes the majority away.
func TestBundle(t *testing.T) {
	// It stands for the object store, and breaks each connection, so errors cite the URL.
	broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(broken.Close)
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "CHRONIK_TEST_KEY"} {
		t.Setenv(name, planted+name)
	}
	mirrors, provider := t.TempDir(), oidctest.Start(t)
	c := harness.Start(t, harness.Options{Secure: true, Set: []string{
		"object_store.url=s3://bucket/a?region=here&style=path&endpoint=" + broken.URL + "#" + planted + "store",
		"oauth.keys=" + provider.KeysURL() + "?key=" + planted + "keys", "oauth.ca=" + provider.CAFile,
		"oauth.issuer=" + planted + "issuer", "oauth.audience=" + planted + "audience",
		"kafka.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,PLAIN,OAUTHBEARER", "mirror.clients=" + mirrors,
	}})
	admin := c.ClientFile()
	c.Must("debug", "log-level", "debug")

	// This token makes the node read the keys again, which fails. Its claims reach the log.
	testkit.NoErr(t, os.Remove(provider.CAFile))
	token := oidctest.Start(t).Token(oidctest.Claims{"iss": planted + "issuer", "sub": planted, "aud": planted})
	site := company{Cluster: c, t: t}
	site.wantStatus("503", site.http(), 1, "/v1/login", token)

	plantRecords(t, c)
	plantInvalidRecord(t, c)
	secrets := []string{planted, plantMirror(t, c, mirrors)}
	secrets = append(secrets, plantLogins(t, c)...)

	files := takeBundle(t, c, admin, "--timeout", "1m")
	wantNoSecrets(t, files, secrets)
	if !strings.Contains(c.NodeLog(1), planted) {
		t.Error("no secret has reached the node's own log")
	}
	wantTexts(t, files, "index.json", `"missing": null`, "ahead_ms")
	wantTexts(t, files, "status.txt", "(dev)")
	wantTexts(t, files, "node-1/log.txt", "login failed", "level=DEBUG", "log level changed")
	wantTexts(t, files, "node-2/settings.json", "s3://bucket/a?region=here", `"orders":{"retention.ms":"86400000"}`)
	wantTexts(t, files, "node-2/heap.pprof", "inuse_space")
	wantTexts(t, files, "cluster/groups.json", "billing")

	c.Must("acl", "create", "--user", "guest", "--cluster", "--operation", "Describe", "--operation", "DescribeConfigs")
	guest := loginFile(t, c, "guest", 512, planted+"password")
	awaitOutput(t, c, "needs the operation Alter", guest, "debug", "log-level", "error")
	if files := takeBundle(t, c, guest); files["node-1/log.txt"] != "" {
		t.Error("the guest gets the log")
	}

	c.Kill(2)
	testkit.NoErr(t, syscall.Kill(c.Node(3).PID, syscall.SIGSTOP))
	defer c.Kill(3)
	awaitOutput(t, c, "to info in", admin, "debug", "log-level", "warn", "--admin", c.Node(1).Admin)
	files = takeBundle(t, c, admin, "--admin", c.Node(1).Admin, "--timeout", "8s")
	wantNoSecrets(t, files, secrets)
	wantTexts(t, files, "node-1/replicas.json", "orders-0")
	wantTexts(t, files, "node-1/log.txt", "to=warn")
	wantTexts(t, files, "index.json", `"file": "node-2/log.txt"`, `"file": "node-3/log.txt"`, "does not answer in time")
}

func plantRecords(t *testing.T, c *harness.Cluster) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c.CreateTopic("orders", 3, "retention.ms=86400000")
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	testkit.NoErr(t, cl.ProduceSync(ctx, &kgo.Record{
		Topic: "orders", Key: []byte(planted + "key"), Value: []byte(planted + "value"),
		Headers: []kgo.RecordHeader{{Key: planted + "name", Value: []byte(planted + "header")}},
	}).FirstErr())
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: "orders", LeaderEpoch: -1, Metadata: planted + "commit"})
	c.Eventually(time.Minute, "the offset is committed", func() error {
		return kadm.NewClient(cl).CommitAllOffsets(ctx, "billing", offsets)
	})
	testkit.Must(c.GetText(1, "/v1/topics/orders/records?where="+planted))

	// The nodes refuse these.
	_, _ = c.GetText(1, "/v1/topics/orders/records?regex=("+planted)
	_, _ = kadm.NewClient(cl).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "ssl.key.password", Value: new(planted)}})
	corrupt := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 1000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: "orders", TopicID: testkit.Must(kadm.NewClient(cl).ListTopics(ctx))["orders"].ID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: bytes.Repeat([]byte(planted), 20)}},
	}}}
	for _, n := range c.Nodes() {
		_, _ = cl.Broker(n.ID).Request(ctx, corrupt)
	}
}

// plantInvalidRecord sends a record that breaks its schema, and waits for the note about it.
func plantInvalidRecord(t *testing.T, c *harness.Cluster) {
	c.CreateTopic("strict", 1, "confluent.value.schema.validation=true", "schema.validation.content=true")
	must(t, c, c.ClientFile(), `{"type":"object","additionalProperties":{"type":"integer"}}`, "schema", "register",
		"strict-value", "-", "--format", "json", "--registry", "https://"+c.Node(1).Registry)
	value := fmt.Appendf([]byte{0, 0, 0, 0, 1}, `{%q:%q}`, planted+"field", planted+"invalid")
	testkit.WantErr(t, c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "strict", Value: value}).FirstErr(),
		kerr.InvalidRecord)
	c.Eventually(time.Minute, "the health has the record", func() error {
		if text, _ := c.GetText(1, "/v1/health"); !bytes.Contains(text, []byte("invalid_records")) {
			return errors.New(string(text))
		}
		return nil
	})
}

// plantLogins makes a user, and lets logins fail. It returns the secrets that the cluster has chosen.
func plantLogins(t *testing.T, c *harness.Cluster) []string {
	must(t, c, c.ClientFile(), planted+"password", "user", "create", "guest", "--password-file", "-")
	testkit.Must(kadm.NewClient(c.Client()).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{
		User: "salted", Mechanism: kadm.ScramSha256, Iterations: 4096, Salt: []byte(planted + "salt"),
		SaltedPassword: fmt.Appendf(nil, "%32s", planted),
	}}))
	swapped := loginFile(t, c, planted+"user", 512, planted+"wrong") // a password in the field of the name
	refused(t, c, "", swapped, "", "topic", "list")
	awaitOutput(t, c, "401 Unauthorized", swapped, "status", "--admin", c.Node(1).Admin)

	admin := testkit.Must(clientconfig.Read(c.ClientFile()))
	defer admin.HTTP().CloseIdleConnections()
	r := testkit.Must(http.NewRequest(http.MethodGet, "https://"+c.Node(1).Admin+"/v1/login", nil))
	part := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	r.Header.Set("Authorization", "Bearer "+part(`{"alg":"RS256","kid":"`+planted+`"}`)+"."+part(planted)+"."+planted)
	testkit.NoErr(t, testkit.Must(admin.HTTP().Do(r)).Body.Close())

	secrets := []string{admin.Password}
	for _, name := range testkit.Must(filepath.Glob(filepath.Join(c.Dir, "secure", "*.key"))) {
		line := strings.Split(string(testkit.Must(os.ReadFile(name))), "\n")[2]
		secrets = append(secrets, line, string(testkit.Must(base64.StdEncoding.DecodeString(line))[:18]))
	}
	if len(secrets) == 1 {
		t.Fatal("the private keys are not found")
	}
	return secrets
}

// plantMirror makes a mirror with a login, whose client file then loses a line break. It returns the password.
func plantMirror(t *testing.T, c *harness.Cluster, dir string) string {
	source := harness.Start(t, harness.Options{Secure: true, Nodes: 1})
	source.CreateTopic("old", 1)
	file := filepath.Join(dir, "m.properties")
	testkit.NoErr(t, os.WriteFile(file, testkit.Must(os.ReadFile(source.ClientFile())), 0o600))
	c.Eventually(time.Minute, "the mirror is created", func() error {
		_, err := c.CLI("mirror", "create", "m", "--from", source.Node(1).Kafka)
		return err
	})
	joined := "security.protocol=SASL_SSL sasl.password=" + planted + "mirror\n"
	testkit.NoErr(t, os.WriteFile(file, []byte(joined), 0o600))
	source.Kill(1)
	source.Restart(1)
	c.Eventually(time.Minute, "the mirror reports its file", func() error {
		if text, _ := c.GetText(1, "/v1/mirrors"); !bytes.Contains(text, []byte("m.properties:1")) {
			return errors.New(string(text))
		}
		return nil
	})
	return testkit.Must(clientconfig.Read(source.ClientFile())).Password
}
