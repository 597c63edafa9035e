package stores_test

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/stores"
)

// cloud is an S3 server on the loopback address that also gives credentials in the ways of a cloud.
type cloud struct {
	*httptest.Server
	mu      sync.Mutex
	keys    []string // the access keys of the requests to the bucket
	asked   int      // requests for credentials
	expires time.Duration
	objects map[string]string
}

func newCloud(t *testing.T) *cloud {
	c := &cloud{expires: time.Hour, objects: map[string]string{}}
	c.Server = httptest.NewServer(c)
	t.Cleanup(func() {
		http.DefaultTransport.(*http.Transport).CloseIdleConnections()
		c.Close()
	})
	return c
}

func (c *cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	body, _ := io.ReadAll(r.Body) // the tests see a request that is cut off
	if strings.HasPrefix(r.URL.Path, "/bkt/") {
		c.bucket(w, r, body)
		return
	}
	c.asked++
	until := time.Now().Add(c.expires).UTC().Format(time.RFC3339)
	json := func(key string) {
		_, _ = fmt.Fprintf(w,
			`{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"secret","Token":"token","Expiration":%q}`, key,
			until)
	}
	form := string(body)
	switch {
	case strings.Contains(form, "AssumeRoleWithWebIdentity") &&
		strings.Contains(form, "WebIdentityToken=from-kubernetes") && strings.Contains(form, "RoleArn=writer"):
		_, _ = fmt.Fprintf(w,
			`<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>
			<AccessKeyId>web</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>token</SessionToken><Expiration>%s</Expiration>
			</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, until)
	case r.URL.Path == "/pod" && r.Header.Get("Authorization") == "from-kubernetes":
		json("pod")
	case r.URL.Path == "/v2/credentials/task":
		json("task")
	case r.Method == http.MethodPut && r.URL.Path == "/latest/api/token":
		_, _ = io.WriteString(w, "session")
	case r.Header.Get("X-aws-ec2-metadata-token") != "session":
		w.WriteHeader(http.StatusUnauthorized)
	case r.URL.Path == "/latest/meta-data/iam/security-credentials/":
		_, _ = io.WriteString(w, "role")
	case r.URL.Path == "/latest/meta-data/iam/security-credentials/role":
		json("instance")
	}
}

var credential = regexp.MustCompile(`Credential=([^/]+)/`)

// bucket is like a bucket with Object Lock, which refuses objects without a checksum.
func (c *cloud) bucket(w http.ResponseWriter, r *http.Request, body []byte) {
	key := "anonymous"
	if m := credential.FindStringSubmatch(r.Header.Get("Authorization")); m != nil {
		key = m[1]
	}
	c.keys = append(c.keys, key)
	text := plain(body)
	sum := md5.Sum([]byte(text))
	switch {
	case key == "anonymous":
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, "<Error><Code>AccessDenied</Code><Message>Access Denied.</Message></Error>")
	case r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]):
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, "<Error><Code>InvalidRequest</Code><Message>Content-MD5 OR x-amz-checksum- HTTP "+
			"header is required for Put Object requests with Object Lock parameters</Message></Error>")
	default:
		c.objects[r.URL.Path] = text
	}
}

// plain removes the signatures of chunks, which minio-go adds to bodies that it sends without TLS.
func plain(body []byte) string {
	if m := regexp.MustCompile(`(?s)^[0-9a-f]+;chunk-signature=[0-9a-f]{64}\r\n(.*?)\r\n0;chunk-signature=`).FindSubmatch(body); m != nil {
		return string(m[1])
	}
	return string(body)
}

// last returns the access key of the last request, and the number of requests for credentials.
func (c *cloud) last() (key string, asked int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keys[len(c.keys)-1], c.asked
}

func file(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	write(t, name, text)
	return name
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

const profiles = "[default]\naws_access_key_id = file\naws_secret_access_key = secret\n[other]\naws_access_key_id = " +
	"other\naws_secret_access_key = secret\n"

// TestObjectLock: each upload has a checksum, which a bucket with Object Lock wants.
func TestObjectLock(t *testing.T) {
	c := newCloud(t)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	b := open(t, "s3://bkt?endpoint="+c.URL, stores.Options{})
	if err := b.Put(t.Context(), "one", []byte("first")); err != nil {
		t.Error(err)
	}
	if err := b.PutIfAbsent(t.Context(), "two", []byte("second")); err != nil {
		t.Error(err)
	}
	if c.objects["/bkt/one"] != "first" || c.objects["/bkt/two"] != "second" {
		t.Errorf("the bucket has %q", c.objects)
	}
}

// TestCredentials finds credentials in every source, and checks the order of the sources.
func TestCredentials(t *testing.T) {
	c := newCloud(t)
	keys := map[string]string{"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"}
	web := map[string]string{"AWS_WEB_IDENTITY_TOKEN_FILE": file(t, "from-kubernetes"), "AWS_ROLE_ARN": "writer"}
	shared := map[string]string{"AWS_SHARED_CREDENTIALS_FILE": file(t, profiles)}
	pod := map[string]string{
		"AWS_CONTAINER_CREDENTIALS_FULL_URI":     c.URL + "/pod",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": file(t, "from-kubernetes"),
	}
	instance := map[string]string{"AWS_EC2_METADATA_SERVICE_ENDPOINT": c.URL}
	task := map[string]string{"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2/credentials/task"}
	stores.SetTaskHost(t, c.URL)
	for _, test := range []struct {
		want string
		set  []map[string]string
	}{
		{"key", []map[string]string{keys, web, shared, pod, instance}},
		{"key", []map[string]string{keys, {"AWS_ACCESS_KEY_ID": "key\n"}}},
		{"web", []map[string]string{web, shared, pod, instance}},
		{"web", []map[string]string{web, {"AWS_ENDPOINT_URL_STS": c.URL}}},
		{"file", []map[string]string{shared, pod, instance}},
		{"other", []map[string]string{shared, {"AWS_PROFILE": "other"}}},
		{"task", []map[string]string{task, instance}},
		{"pod", []map[string]string{pod, instance}},
		{"instance", []map[string]string{instance}},
	} {
		t.Run(test.want, func(t *testing.T) {
			for _, set := range test.set {
				for name, value := range set {
					t.Setenv(name, value)
				}
			}
			b := open(t, "s3://bkt?endpoint="+c.URL, stores.Options{})
			for range 3 {
				if err := b.Put(t.Context(), "x", []byte("x")); err != nil {
					t.Fatal(err)
				}
			}
			if key, _ := c.last(); key != test.want {
				t.Errorf("the request had the key %q", key)
			}
		})
	}
}

// TestNewCredentials: new keys in the file hold for the next request, and a role is asked again only before its
// credentials end.
func TestNewCredentials(t *testing.T) {
	c := newCloud(t)
	name := file(t, profiles)
	put := func(t *testing.T, b bucket.Bucket, want string) {
		t.Helper()
		if err := b.Put(t.Context(), "x", []byte("x")); err != nil {
			t.Fatal(err)
		}
		if key, _ := c.last(); key != want {
			t.Errorf("the request had the key %q, not %q", key, want)
		}
	}
	t.Run("file", func(t *testing.T) {
		t.Setenv("AWS_SHARED_CREDENTIALS_FILE", name)
		b := open(t, "s3://bkt?endpoint="+c.URL, stores.Options{})
		put(t, b, "file")
		write(t, name, strings.ReplaceAll(profiles, "= file", "= new"))
		put(t, b, "new")
	})
	t.Run("role", func(t *testing.T) {
		t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", c.URL)
		b := open(t, "s3://bkt?endpoint="+c.URL, stores.Options{})
		put(t, b, "instance")
		_, once := c.last()
		put(t, b, "instance")
		if _, asked := c.last(); asked != once {
			t.Errorf("%d requests for credentials that are valid for an hour", asked)
		}
		c.expires = -time.Second
		b = open(t, "s3://bkt?endpoint="+c.URL, stores.Options{})
		put(t, b, "instance")
		_, before := c.last()
		put(t, b, "instance")
		if _, asked := c.last(); asked == before {
			t.Error("credentials that have ended were used again")
		}
	})
}

// TestNoCredentials: without credentials, a bucket connects to its endpoint only. An error names the source that
// failed.
func TestNoCredentials(t *testing.T) {
	c := newCloud(t)
	refused := func(t *testing.T) {
		t.Helper()
		err := open(t, "s3://bkt?endpoint="+c.URL, stores.Options{}).Put(t.Context(), "x", []byte("x"))
		testkit.GoldenErr(t, "error", err, testkit.MaskPorts)
	}
	dialed.Clear()
	refused(t)
	dialed.Range(func(addr, _ any) bool {
		if addr != c.Listener.Addr().String() {
			t.Errorf("it connected to %s", addr)
		}
		return true
	})
	for _, test := range []struct{ name, value string }{
		{"AWS_SHARED_CREDENTIALS_FILE", "/no/such/file"},
		{"AWS_PROFILE", "nobody"},
		{"AWS_WEB_IDENTITY_TOKEN_FILE", "/no/such/file"},
		{"AWS_CONTAINER_CREDENTIALS_FULL_URI", c.URL + "/other"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Setenv(test.name, test.value)
			refused(t)
		})
	}
}

// A profile whose identity cannot be used is an error. Requests take neither its keys nor the role of the instance.
func TestProfiles(t *testing.T) {
	const role = "role_arn = arn:aws:iam::1:role/writer\nsource_profile = other\n"
	for _, test := range []struct{ profile, credentials, config, signer string }{
		{"role", profiles, "[profile role]\n" + role, ""},
		{"other", profiles, "[profile other]\n" + role, ""},
		{"other", profiles + role, "", ""},
		{"", profiles, "[default]\n" + role, ""},
		{"", "", "[profile default]\nrole_arn: writer", ""},
		{"", "[default]\naws_secret_access_key = hunter2", "", ""},
		{"", "", "[default]\nsso_session = work", ""},
		{"", "[default]\naws_access_key_id = a\naws_secret_access_key hunter2\n", "", ""},
		{"", profiles, "[profile role]\n" + role, "file"},
		{"", "", "[default]\nregion = eu-west-1", "instance"},
		{"", "for other purposes", "", "instance"},
	} {
		t.Run(test.profile, func(t *testing.T) {
			c, home := newCloud(t), t.TempDir()
			testkit.NoErr(t, os.Mkdir(filepath.Join(home, ".aws"), 0o700))
			write(t, filepath.Join(home, ".aws", "credentials"), test.credentials)
			write(t, filepath.Join(home, ".aws", "config"), test.config)
			t.Setenv("HOME", home)
			t.Setenv("AWS_PROFILE", test.profile)
			t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", c.URL)

			err := open(t, "s3://bkt?endpoint="+c.URL, stores.Options{}).Put(t.Context(), "x", []byte("x"))
			signer := strings.Join(slices.Compact(c.keys), " ")
			if signer != test.signer || strings.Contains(fmt.Sprint(err), "hunter2") {
				t.Errorf("signed by %q, want %q: %v", signer, test.signer, err)
			}
			if test.signer == "" {
				testkit.GoldenErr(t, "", err, testkit.MaskPorts)
			}
		})
	}
}

// TestOtherRegion: the error names the region of the bucket.
func TestOtherRegion(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Amz-Bucket-Region", "eu-central-1")
		w.WriteHeader(http.StatusMovedPermanently)
		_, _ = io.WriteString(w, "<Error><Code>PermanentRedirect</Code><Message>use another endpoint</Message></Error>")
	}))
	defer srv.Close()
	defer http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	_, err := open(t, "s3://bkt?endpoint="+srv.URL, stores.Options{}).ReadAt(t.Context(), "x", make([]byte, 1), 0)
	testkit.GoldenErr(t, "error", err, testkit.MaskPorts)
}
