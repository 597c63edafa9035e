//go:build long

package objstore

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/stores"
	"chronik/test/lib/harness"
)

const azureAccount = "chroniktest"

var azureKey = base64.StdEncoding.EncodeToString([]byte(secretKey))

// azurite is Microsoft's emulator of Azure Blob Storage, with one container.
type azurite struct {
	t    *testing.T
	addr string
}

// startAzurite runs the emulator until the test ends. The account's key is in the environment.
func startAzurite(t *testing.T) azurite {
	t.Helper()
	program := os.Getenv("CHRONIK_TEST_AZURITE")
	if program == "" {
		t.Skip("CHRONIK_TEST_AZURITE does not name the program azurite-blob; 'make compat WHAT=azure' installs it")
	}
	harness.Slot(t)
	a := azurite{t, testkit.Addr(t)}
	host, port, _ := net.SplitHostPort(a.addr)
	cmd := exec.Command(program, "--blobHost", host, "--blobPort", port, "--disableTelemetry", "--silent",
		"--inMemoryPersistence")
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "AZURITE_ACCOUNTS="+azureAccount+":"+azureKey)
	runServer(t, a.addr, cmd)
	a.put("?restype=container&", nil)
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AZURE_") || name == "IDENTITY_ENDPOINT" {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AZURE_STORAGE_KEY", azureKey)
	return a
}

func (a azurite) endpoint() string { return "http://" + a.addr + "/" + azureAccount }

func (a azurite) url(prefix string) string {
	return fmt.Sprintf("azure://%s/%s/%s?endpoint=%s", azureAccount, bucketName, prefix, a.endpoint())
}

// put sends a request of the account's owner. rest follows the container's name, and ends with ? or &.
func (a azurite) put(rest string, header http.Header) {
	a.t.Helper()
	req := testkit.Must(http.NewRequest(http.MethodPut,
		a.endpoint()+"/"+bucketName+rest+accountSAS("rwdlc", time.Hour), nil))
	req.Header = header
	resp := testkit.Must(http.DefaultClient.Do(req))
	defer func() { _ = resp.Body.Close() }()
	body, _ := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusMultipleChoices {
		a.t.Fatalf("%s: %s", resp.Status, body)
	}
}

// accountSAS returns a shared access signature for the whole account.
func accountSAS(rights string, valid time.Duration) string {
	const version = "2019-12-12"
	expires := time.Now().Add(valid).UTC().Format(time.RFC3339)
	mac := hmac.New(sha256.New, []byte(secretKey))
	mac.Write([]byte(strings.Join([]string{azureAccount, rights, "b", "sco", "", expires, "", "", version, ""}, "\n")))
	return url.Values{
		"sv": {version}, "ss": {"b"}, "srt": {"sco"}, "sp": {rights}, "se": {expires},
		"sig": {base64.StdEncoding.EncodeToString(mac.Sum(nil))},
	}.Encode()
}

// TestAzureContract checks that a container behaves like every bucket, with each kind of secret.
func TestAzureContract(t *testing.T) {
	a := startAzurite(t)
	checkContract(t, a.url("key/a+b=c"))
	t.Setenv("AZURE_STORAGE_KEY", "")
	t.Setenv("AZURE_STORAGE_SAS_TOKEN", "?"+accountSAS("rwdl", time.Hour))
	buckettest.Run(t, testkit.Must(stores.Open(a.url("sas"), stores.Options{})))
	t.Setenv("AZURE_STORAGE_CONNECTION_STRING",
		fmt.Sprintf("AccountName=%s;AccountKey=%s;BlobEndpoint=%s;", azureAccount, azureKey, a.endpoint()))
	withoutEndpoint, _, _ := strings.Cut(a.url("string"), "?")
	buckettest.Run(t, testkit.Must(stores.Open(withoutEndpoint, stores.Options{})))
}

// TestAzureRefusals checks that a refusal has the server's reason and no secret, and is not taken for a missing object.
func TestAzureRefusals(t *testing.T) {
	a := startAzurite(t)
	for name, c := range map[string]struct{ key, sas, url, want string }{
		"wrong key":      {"d3Jvbmc=", "", a.url("p"), "refuses access: AuthorizationFailure"},
		"expired SAS":    {"", accountSAS("rwdl", -time.Hour), a.url("p"), "refuses access: AuthorizationFailure"},
		"too few rights": {"", accountSAS("u", time.Hour), a.url("p"), "AuthorizationPermissionMismatch"},
		"anonymous":      {"", "", a.url("p"), "the request had no credentials"},
		"no container":   {azureKey, "", strings.Replace(a.url("p"), bucketName, "nosuch", 1), "ContainerNotFound"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("AZURE_STORAGE_KEY", c.key)
			t.Setenv("AZURE_STORAGE_SAS_TOKEN", c.sas)
			b, ctx := testkit.Must(stores.Open(c.url, stores.Options{})), t.Context()
			_, read := b.ReadAt(ctx, "x", make([]byte, 1), 0)
			_, list := b.Dirs(ctx, "")
			for _, err := range []error{read, list, b.Put(ctx, "x", nil), b.Copy(ctx, "x", "y"), b.Delete(ctx, "x")} {
				reason, _ := stores.Explain(err)
				if !strings.Contains(reason, c.want) || errors.Is(err, bucket.ErrNotFound) ||
					strings.Contains(err.Error(), "sig=") {
					t.Errorf("%s: %v", reason, err)
				}
			}
		})
	}
}

func TestAzureArchiveTier(t *testing.T) {
	a := startAzurite(t)
	b, ctx := testkit.Must(stores.Open(a.url("p"), stores.Options{})), t.Context()
	testkit.NoErr(t, errors.Join(b.Put(ctx, "cold", []byte("x")), b.Put(ctx, "hot", []byte("x"))))
	a.put("/p/cold?comp=tier&", http.Header{"X-Ms-Access-Tier": {"Archive"}})
	testkit.NoErr(t, b.List(ctx, "", func(o bucket.Object) error {
		if o.Archived != (o.Name == "cold") {
			t.Errorf("%+v", o)
		}
		return nil
	}))
	_, err := b.ReadAt(ctx, "cold", make([]byte, 1), 0)
	testkit.WantErr(t, err, bucket.ErrArchived)
	testkit.WantErr(t, b.Copy(ctx, "cold", "copy"), bucket.ErrArchived)
}

// TestAzureSourceOfACopy checks the signature with which a server reads the source. Azurite does not copy in this way,
// so a proxy reads in its place.
func TestAzureSourceOfACopy(t *testing.T) {
	a, read := startAzurite(t), make(chan string, 10)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: a.addr})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if source := r.Header.Get("X-Ms-Copy-Source"); source != "" {
			answer := httptest.NewRecorder()
			forward.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, source, nil))
			read <- answer.Body.String()
		}
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	b := testkit.Must(stores.Open(azurite{t, proxy.Listener.Addr().String()}.url("p"), stores.Options{}))
	testkit.NoErr(t, b.Put(t.Context(), "a+b", []byte("bytes")))
	testkit.NoErr(t, b.Copy(t.Context(), "a+b", "copy"))
	if got := <-read; got != "bytes" {
		t.Error(got)
	}
}

func TestAzureTiersAndThePast(t *testing.T) { tiersAndThePast(t, startAzurite(t).url("west")) }
