package stores_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/stores"
)

const azureURL = "azure://account/box/p?endpoint=https://127.0.0.1:1"

// blobs answers like Azure Blob Storage. It checks no credentials.
type blobs struct{ *buckettest.Mem }

func refuseBlob(w http.ResponseWriter, status int, code string) {
	w.Header().Set("X-Ms-Error-Code", code)
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no\nRequestId:1</Message></Error>", code)
}

func (s blobs) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Ms-Request-Id", "1")
	ctx, name := r.Context(), strings.TrimPrefix(r.URL.Path, "/box/")
	body, err := io.ReadAll(r.Body)
	switch source := r.Header.Get("X-Ms-Copy-Source"); {
	case r.URL.Query().Get("comp") == "list":
		s.list(w, r)
	case r.Method == http.MethodGet:
		err = s.get(w, r, name)
	case r.Method == http.MethodDelete && s.Bytes(name) == nil:
		err = bucket.ErrNotFound
	case r.Method == http.MethodDelete:
		err = s.Delete(ctx, name)
	case source != "":
		if s.Copy(ctx, strings.TrimPrefix(testkit.Must(url.Parse(source)).Path, "/box/"), name) != nil {
			refuseBlob(w, http.StatusNotFound, "CannotVerifyCopySource")
		}
	case r.Header.Get("If-None-Match") == "*":
		err = s.PutIfAbsent(ctx, name, body)
	default:
		err = s.Put(ctx, name, body)
	}
	switch {
	case err == nil && r.Method == http.MethodPut:
		w.WriteHeader(http.StatusCreated)
	case err == nil && r.Method == http.MethodDelete:
		w.WriteHeader(http.StatusAccepted)
	case errors.Is(err, bucket.ErrNotFound):
		refuseBlob(w, http.StatusNotFound, "BlobNotFound")
	case errors.Is(err, bucket.ErrExists):
		refuseBlob(w, http.StatusConflict, "BlobAlreadyExists")
	case errors.Is(err, bucket.ErrArchived):
		refuseBlob(w, http.StatusConflict, "BlobArchived")
	case err != nil:
		refuseBlob(w, http.StatusInternalServerError, "InternalError")
	}
}

func (s blobs) get(w http.ResponseWriter, r *http.Request, name string) error {
	var first, last int64
	_, _ = fmt.Sscanf(r.Header.Get("X-Ms-Range"), "bytes=%d-%d", &first, &last)
	p := make([]byte, last-first+1)
	n, err := s.ReadAt(r.Context(), name, p, first)
	switch {
	case err != nil:
	case n == 0:
		refuseBlob(w, http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
	default:
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/*", first, first+int64(n)-1))
		w.Header().Set("Content-Length", strconv.Itoa(n))
		w.WriteHeader(http.StatusPartialContent)
		_, _ = w.Write(p[:n])
	}
	return err
}

// list answers with an empty page first, and then with one entry on each page.
func (s blobs) list(w http.ResponseWriter, r *http.Request) {
	q, pages := r.URL.Query(), []string{""}
	_ = s.List(r.Context(), q.Get("prefix"), func(o bucket.Object) error {
		entry := fmt.Sprintf("<Blob><Name>%s</Name><Properties><Last-Modified>%s</Last-Modified>"+
			"<Content-Length>%d</Content-Length><AccessTier>%s</AccessTier></Properties></Blob>", o.Name,
			o.Modified.UTC().Format(http.TimeFormat), o.Size, map[bool]string{true: "Archive"}[o.Archived])
		if dir, _, deep := strings.Cut(o.Name[len(q.Get("prefix")):], "/"); deep && q.Has("delimiter") {
			entry = "<BlobPrefix><Name>" + q.Get("prefix") + dir + "/</Name></BlobPrefix>"
		}
		pages = append(pages, entry)
		return nil
	})
	slices.Sort(pages)
	at, _ := strconv.Atoi(q.Get("marker"))
	next := ""
	if at+1 < len(pages) {
		next = strconv.Itoa(at + 1)
	}
	_, _ = fmt.Fprintf(w, "\ufeff<EnumerationResults><Blobs>%s</Blobs><NextMarker>%s</NextMarker></EnumerationResults>",
		pages[at], next)
}

func onAzure(t *testing.T, h http.HandlerFunc) bucket.Bucket {
	return open(t, azureURL, stores.ServedBy(h))
}

// everyCall makes one call of each kind, and passes its error on.
func everyCall(ctx context.Context, b bucket.Bucket, done func(error)) {
	done(b.Put(ctx, "a", []byte("x")))
	done(b.PutIfAbsent(ctx, "b", []byte("x")))
	done(b.Copy(ctx, "a", "c"))
	_, err := b.ReadAt(ctx, "c", make([]byte, 1), 0)
	done(err)
	done(b.List(ctx, "", func(bucket.Object) error { return nil }))
	_, err = b.Dirs(ctx, "")
	done(err)
	done(b.Delete(ctx, "b"))
}

func TestAzureContract(t *testing.T) {
	mem := buckettest.NewMem()
	b := onAzure(t, blobs{mem}.ServeHTTP)
	buckettest.Run(t, b)
	mem.Archive("p/a/one", true)
	testkit.NoErr(t, b.List(t.Context(), "a/", func(o bucket.Object) error {
		if o.Archived != (o.Name == "a/one") {
			t.Errorf("%+v", o)
		}
		return nil
	}))
	testkit.WantErr(t, b.Copy(t.Context(), "a/one", "d"), bucket.ErrArchived)
}

// A server that is busy or fails is waited for, and a refusal gets one try.
func TestAzureTries(t *testing.T) {
	for _, c := range []struct {
		status, passes int
		code, reason   string
	}{
		{503, 9, "ServerBusy", "is overloaded: ServerBusy: no"},
		{500, 9, "InternalError", "fails: InternalError: no"},
		{409, 0, "BlobImmutableDueToPolicy", "refuses changes: BlobImmutableDueToPolicy: no"},
		{403, 0, "AuthenticationFailed", "refuses access: AuthenticationFailed: no"},
	} {
		t.Setenv("AZURE_STORAGE_KEY", "a2V5")
		synctest.Test(t, func(t *testing.T) {
			store, fail := blobs{buckettest.NewMem()}, c.passes
			b := onAzure(t, func(w http.ResponseWriter, r *http.Request) {
				fail--
				if fail >= 0 {
					refuseBlob(w, c.status, c.code)
					return
				}
				store.ServeHTTP(w, r)
			})
			everyCall(t.Context(), b, func(err error) {
				testkit.NoErr(t, err)
				fail = c.passes
			})
			fail = 100
			reason, _ := stores.Explain(b.Put(t.Context(), "a", nil))
			if reason != "the object store "+c.reason || (c.status < 500 && 100-fail != c.passes+1) {
				t.Errorf("%s, after %d requests", reason, 100-fail)
			}
		})
	}
}

// An answer that Azure does not give for an object is neither a success nor proof that the object is missing.
func TestAzureForeignAnswers(t *testing.T) {
	for _, h := range []http.HandlerFunc{
		func(w http.ResponseWriter, _ *http.Request) { refuseBlob(w, 404, "ContainerNotFound") },
		func(w http.ResponseWriter, _ *http.Request) { refuseBlob(w, 404, "ResourceNotFound") },
		func(w http.ResponseWriter, _ *http.Request) { refuseBlob(w, 412, "LeaseIdMissing") },
	} {
		everyCall(t.Context(), onAzure(t, h), func(err error) {
			if err == nil || errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrExists) {
				t.Error(err)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		b := onAzure(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Ms-Request-Id", "1")
			w.Header().Set("Content-Length", "50")
			_, _ = io.WriteString(w, "<EnumerationResults><Blobs>")
		})
		_, cut := b.ReadAt(t.Context(), "x", make([]byte, 100), 0)
		_, whole := b.ReadAt(t.Context(), "x", make([]byte, 100), 1)
		_, page := b.Dirs(t.Context(), "")
		for want, err := range map[string]error{"at byte 27": cut, "ignores ranges": whole, "EOF": page} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %s", err, want)
			}
		}
	})
}

// The SDK adds no try, follows no redirect, and puts neither the SAS nor a response into an error.
func TestAzureSendsOnlyOurTries(t *testing.T) {
	t.Setenv("AZURE_STORAGE_SAS_TOKEN", "sv=1&sig=hunter2")
	for status, want := range map[int]int{stores.StatusNoAnswer: 3, 307: 1, 401: 1, 203: 1} {
		synctest.Test(t, func(t *testing.T) {
			requests := 0
			b := onAzure(t, func(w http.ResponseWriter, r *http.Request) {
				requests++
				if r.URL.Host != "127.0.0.1:1" || r.Header.Get("X-Ms-Version") != "2021-08-06" {
					t.Errorf("%s, %v", r.URL, r.Header)
				}
				w.Header().Set("X-Ms-Request-Id", "1")
				w.Header().Set("Location", "https://127.0.0.1:2/")
				w.WriteHeader(status)
				_, _ = io.WriteString(w, r.URL.String())
			})
			if err := b.Put(t.Context(), "a", nil); err == nil || requests != want {
				t.Errorf("status %d: %v after %d requests", status, err, requests)
			}
			everyCall(t.Context(), b, func(err error) {
				if err == nil || strings.Contains(err.Error(), "hunter2") {
					t.Errorf("status %d: %v", status, err)
				}
			})
		})
	}
}

// A response that counted as an empty listing would make objects seem lost.
func TestAzureForeignListings(t *testing.T) {
	for _, body := range []string{
		"", "<html></html>", "<EnumerationResults><Blobs><Blob><Name>p/a</Name></Blob></Blobs></EnumerationResults>",
		"<EnumerationResults><Blobs/>" + strings.Repeat(" ", 16<<20) + "</EnumerationResults>",
	} {
		b := onAzure(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Ms-Request-Id", "1")
			_, _ = io.WriteString(w, body)
		})
		if b.List(t.Context(), "", func(bucket.Object) error { return nil }) == nil {
			t.Errorf("%.40q is a listing", body)
		}
	}
}

func TestAzureStalls(t *testing.T) {
	t.Setenv("AZURE_STORAGE_SAS_TOKEN", "sv=1&sig=hunter2")
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		everyCall(t.Context(), open(t, azureURL, stores.Silent()), func(err error) {
			if !errors.Is(err, bucket.ErrStalled) || time.Since(began) != 30*time.Second ||
				strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%v after %v", err, time.Since(began))
			}
			began = time.Now()
		})
	})
}

func TestAzureCopies(t *testing.T) {
	for name, c := range map[string]struct {
		answer       http.HandlerFunc // nil: the server copies
		asked, reads int
	}{
		"copies": {nil, 2, 0},
		"refuses": {
			func(w http.ResponseWriter, _ *http.Request) { refuseBlob(w, 403, "CannotVerifyCopySource") }, 1,
			2,
		},
		"fails": {
			func(w http.ResponseWriter, _ *http.Request) { refuseBlob(w, 500, "CannotVerifyCopySource") }, 2,
			2,
		},
		"ignores the source": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Ms-Request-Id", "1")
			w.Header().Set("Content-Md5", "1B2M2Y8AsgTpgAmY7PhCfg==")
			w.WriteHeader(http.StatusCreated)
		}, 2, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			mem, asked := buckettest.NewMem(), 0
			b := onAzure(t, func(w http.ResponseWriter, r *http.Request) {
				answer := blobs{mem}.ServeHTTP
				if r.Header.Get("X-Ms-Copy-Source") != "" {
					asked++
					if c.answer != nil {
						answer = c.answer
					}
				}
				answer(w, r)
			})
			ctx := t.Context()
			testkit.NoErr(t, errors.Join(b.Put(ctx, "a", []byte("x")), b.Copy(ctx, "a", "b"), b.Copy(ctx, "b", "c")))
			if reads := mem.Calls(buckettest.OpRead); string(mem.Bytes("p/c")) != "x" || asked != c.asked ||
				reads != c.reads {
				t.Errorf("%s: %q after %d requests for copies and %d reads", name, mem.Bytes("p/c"), asked, reads)
			}
		})
	}
}

// setEnv sets the variables in a text of the form "A=1 B=2".
func setEnv(t *testing.T, variables string) {
	for _, v := range strings.Fields(variables) {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
}

func TestWrongSettings(t *testing.T) {
	const connection = "AZURE_STORAGE_CONNECTION_STRING="
	for _, c := range [][2]string{
		{"azure://account", ""},
		{"azure://account.blob.core.windows.net/box", ""},
		{"azure://account/Box", ""},
		{"azure://account/box/.p", ""},
		{"azure://account:hunter2@account/box", ""},
		{"azure://account/box?sig=hunter2", ""},
		{"azure://account/box?endpoint=https://h?sig=hunter2", ""},
		{"azure://account/box?endpoint=h", ""},
		{"azure://account/box?endpoint=", ""},
		{azureURL, "AZURE_STORAGE_KEY=hunter2"},
		{azureURL, "AZURE_STORAGE_SAS_TOKEN=https://h/box?sv=1&sig=hunter2"},
		{azureURL, connection + "hunter2"},
		{azureURL, connection + "AccountName=other;AccountKey=hunter2="},
		{azureURL, connection + "BlobEndpoint=https://other.blob.core.windows.net;AccountKey=a2V5"},
		{azureURL, "AZURE_CLIENT_SECRET=hunter2"},
		{"azure://account/box?endpoint=http://127.0.0.1:1", "IDENTITY_ENDPOINT=http://127.0.0.1:1"},
	} {
		t.Run(strings.TrimSpace(c[0]+" "+c[1]), func(t *testing.T) {
			setEnv(t, c[1])
			_, err := stores.Open(c[0], stores.Options{})
			testkit.GoldenErr(t, "", err)
			if err != nil && strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s with %s: %v", c[0], c[1], err)
			}
		})
	}
}

// identities gives tokens, which are named after the way in which they were asked for.
func identities(w http.ResponseWriter, r *http.Request) {
	form := r.FormValue
	ofApp := r.URL.Path == "/tenant/oauth2/v2.0/token" &&
		slices.Contains(strings.Fields(form("scope")), "https://storage.azure.com/.default")
	switch {
	case r.URL.Path == "/tenant/v2.0/.well-known/openid-configuration":
		_, _ = fmt.Fprintf(w, `{"issuer":"%[1]s/v2.0","token_endpoint":"%[1]s/oauth2/v2.0/token",`+
			`"authorization_endpoint":"%[1]s/oauth2/v2.0/authorize"}`, "https://127.0.0.1:2/tenant")
	case ofApp && form("client_id") == "app":
		_, _ = fmt.Fprintf(w, `{"access_token":"%s%s","expires_in":3600}`, form("client_assertion"),
			form("client_secret"))
	case r.Header.Get("X-Identity-Header") == "header" && form("api-version") == "2019-08-01":
		_, _ = fmt.Fprintf(w, `{"access_token":"service","expires_on":"%d"}`, time.Now().Unix()+3600)
	case r.Header.Get("Metadata") == "true" && form("resource") == "https://storage.azure.com":
		_, _ = fmt.Fprintf(w, `{"access_token":"machine %s","expires_in":"3600"}`, form("client_id"))
	default:
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, `{"error_description":"AADSTS1: unknown.\r\nTrace ID: 1"}`)
	}
}

const application = "AZURE_AUTHORITY_HOST=https://127.0.0.1:2/ AZURE_TENANT_ID=tenant AZURE_CLIENT_ID=app "

// TestAzureCredentials checks the address and the credentials of a copy.
func TestAzureCredentials(t *testing.T) {
	const connection = "AZURE_STORAGE_CONNECTION_STRING="
	const sas = "https://account.blob.core.windows.net/box/b?sig=a%2Bb&sv=1 "
	key := base64.StdEncoding.EncodeToString([]byte("key"))
	for _, c := range [][2]string{
		{"", "https://account.blob.core.windows.net/box/b  https://account.blob.core.windows.net/box/a "},
		{"AZURE_STORAGE_SAS_TOKEN=?sv=1&sig=a%2Bb", sas +
			" https://account.blob.core.windows.net/box/a?sig=a%2Bb&sv=1"},
		{connection + "SharedAccessSignature=sv=1&sig=a%2Bb AZURE_STORAGE_KEY=" + key, sas},
		{connection + "AccountKey=a2V5;EndpointSuffix=test", "https://account.blob.test/box/b SharedKey account:"},
		{
			application + "AZURE_CLIENT_SECRET=secret",
			"Bearer secret https://account.blob.core.windows.net/box/a Bearer s",
		},
		{"IDENTITY_ENDPOINT=http://127.0.0.1:2 AZURE_CLIENT_ID=app", "Bearer machine app"},
		{"IDENTITY_ENDPOINT=http://127.0.0.1:2 IDENTITY_HEADER=header", "Bearer service"},
	} {
		t.Run("", func(t *testing.T) {
			setEnv(t, c[0])
			var got string
			b := open(t, "azure://account/box", stores.ServedBy(http.HandlerFunc(
				func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Host == "127.0.0.1:2" {
						identities(w, r)
						return
					}
					w.Header().Set("X-Ms-Request-Id", "1")
					w.WriteHeader(http.StatusCreated)
					got = fmt.Sprint(r.URL, " ", r.Header.Get("Authorization"), " ", r.Header.Get("X-Ms-Copy-Source"),
						" ", r.Header.Get("X-Ms-Copy-Source-Authorization"))
				})))
			if err := b.Copy(t.Context(), "a", "b"); err != nil || !strings.Contains(got, c[1]) {
				t.Errorf("%s: %q, %v", c[0], got, err)
			}
		})
	}
}

// TestAzureSharedKey compares a signature with one that another program has computed by the rules of the scheme.
func TestAzureSharedKey(t *testing.T) {
	t.Setenv("AZURE_STORAGE_KEY", "a2V5")
	synctest.Test(t, func(t *testing.T) {
		_ = onAzure(t, func(_ http.ResponseWriter, r *http.Request) {
			const want = "SharedKey account:te+91wm9G0h1ynyDdDEsGnX5vF0vLBC7hYe92lJHxN0="
			if got := r.Header.Get("Authorization"); got != want {
				t.Error(got)
			}
		}).PutIfAbsent(t.Context(), "a", []byte("x"))
	})
}

// A token is renewed after half of its life, with the newest file. If that fails, it serves until it expires.
func TestAzureTokenIsRenewed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	setEnv(t, application)
	t.Setenv("AZURE_FEDERATED_TOKEN_FILE", file)
	synctest.Test(t, func(t *testing.T) {
		var got string
		b := onAzure(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Host == "127.0.0.1:2" {
				identities(w, r)
				return
			}
			w.Header().Set("X-Ms-Request-Id", "1")
			w.WriteHeader(http.StatusCreated)
			got = r.Header.Get("Authorization")
		})
		for i, want := range []string{"0", "0", "0", "2", "2"} {
			testkit.NoErr(t, os.WriteFile(file, fmt.Appendln(nil, i), 0o600))
			if err := b.Put(t.Context(), "a", nil); err != nil || got != "Bearer "+want {
				t.Errorf("request %d has %q: %v", i, got, err)
			}
			synctest.Wait() // for the renewal
			if i == 2 {
				t.Setenv("AZURE_CLIENT_ID", "removed")
			}
			time.Sleep(25 * time.Minute)
		}
		reason, _ := stores.Explain(b.Put(t.Context(), "a", nil))
		testkit.Golden(t, "removed client", reason)
	})
}
