package stores_test

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/stores"
)

const (
	s3URL        = "s3://bkt?endpoint=http://127.0.0.1:1"
	identityHost = "127.0.0.1:2"

	// statusHangs makes an identityService keep its answer, and statusNonsense makes it answer without credentials.
	statusHangs, statusNonsense = -1, -2
)

// identityService gives credentials for an hour in all ways of both clouds. It is also a store that accepts writes.
// Nothing reaches the network.
type identityService struct {
	mu sync.Mutex
	// status and body are the answer to requests for credentials, unless status is 0.
	status int
	body   string
	// issued counts the credentials, and failed the other answers.
	issued, failed int
	// authorization is that of the last write.
	authorization string
}

func (s *identityService) fail(status int, body string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status, s.body, s.failed = status, body, 0
}

func (s *identityService) failures() int {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failed
}

func (s *identityService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.answer(w, r) == statusHangs {
		<-r.Context().Done()
		w.WriteHeader(stores.StatusNoAnswer)
	}
}

func (s *identityService) answer(w http.ResponseWriter, r *http.Request) (status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case r.URL.Host != identityHost:
		w.Header().Set("X-Ms-Request-Id", "1")
		s.authorization = r.Header.Get("Authorization")
		confirmWrite(w, r)
	case strings.HasSuffix(r.URL.Path, "openid-configuration"):
		identities(w, r)
	case s.status == statusNonsense:
		_, _ = io.WriteString(w, `{"Code":"Success","Token":"hunter2","access_token":"hunter2","expires_in":"soon"}`)
	case s.status != 0:
		s.failed++
		if s.status != statusHangs {
			w.WriteHeader(s.status)
			_, _ = io.WriteString(w, s.body)
		}
		return s.status
	case r.URL.Path == "/latest/api/token", strings.HasSuffix(r.URL.Path, "/security-credentials/"):
		_, _ = io.WriteString(w, "role")
	default:
		s.issued++
		s.issue(w, r)
	}
	return 0
}

func (s *identityService) issue(w http.ResponseWriter, r *http.Request) {
	format := `{"Code":"Success","AccessKeyId":"issue%[1]d","SecretAccessKey":"s","Expiration":%[2]q,` +
		`"access_token":"issue%[1]d","expires_in":3600}`
	if r.FormValue("Action") == "AssumeRoleWithWebIdentity" {
		format = `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
			<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>issue%d</AccessKeyId>
			<SecretAccessKey>s</SecretAccessKey><Expiration>%s</Expiration></Credentials>
			</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`
	}
	_, _ = fmt.Fprintf(w, format, s.issued, time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
}

// identityCase is a store with one source of credentials.
type identityCase struct {
	*identityService
	t *testing.T
	b bucket.Bucket
	// variable names the source.
	variable string
}

func (c identityCase) put() error { return c.b.Put(c.t.Context(), "a", nil) }

// wantIssue writes an object without a delay, and with the nth credentials.
func (c identityCase) wantIssue(n int) {
	c.t.Helper()
	began := time.Now()
	err := c.put()
	synctest.Wait()
	if err != nil || time.Since(began) != 0 || !strings.Contains(c.authorization, fmt.Sprint("issue", n)) {
		c.t.Errorf("want the credentials %d at once, got %q after %v: %v", n, c.authorization, time.Since(began), err)
	}
}

// eachIdentity runs a test in virtual time with each source of expiring credentials, of S3 and of Azure.
func eachIdentity(t *testing.T, test func(t *testing.T, c identityCase)) {
	const at = "=http://" + identityHost
	token := file(t, "token")
	stores.SetTaskHost(t, "http://"+identityHost)
	for _, source := range [][2]string{
		{s3URL, "AWS_WEB_IDENTITY_TOKEN_FILE=" + token + " AWS_ROLE_ARN=writer AWS_ENDPOINT_URL_STS" + at},
		{s3URL, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/task"},
		{s3URL, "AWS_CONTAINER_CREDENTIALS_FULL_URI" + at + " AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=" + token},
		{s3URL, "AWS_EC2_METADATA_SERVICE_ENDPOINT" + at + "/"},
		{azureURL, "AZURE_FEDERATED_TOKEN_FILE=" + token + " " + application},
		{azureURL, "AZURE_CLIENT_SECRET=secret " + application},
		{azureURL, "IDENTITY_ENDPOINT" + at},
	} {
		variable, _, _ := strings.Cut(source[1], "=")
		t.Run(variable, func(t *testing.T) {
			setEnv(t, source[1])
			synctest.Test(t, func(t *testing.T) {
				s := &identityService{}
				test(t, identityCase{s, t, open(t, source[0], stores.ServedBy(s)), variable})
				time.Sleep(time.Minute) // for a renewal that hangs
			})
		})
	}
}

func stsError(code string) string {
	return "<ErrorResponse><Error><Code>" + code + "</Code><Message>no</Message></Error></ErrorResponse>"
}

// A call outlasts a short failure of the identity service, and names the status after a long one.
func TestTemporaryErrorsOfIdentities(t *testing.T) {
	for _, answer := range []struct {
		status     int
		body, want string
	}{
		{503, stsError("ServiceUnavailable"), "status 503: ServiceUnavailable: no"},
		{502, "<html>", "status 502"},
		{429, `{"code":"Busy","message":"no"}`, "status 429: Busy: no"},
		{400, stsError("Throttling"), "status 400: Throttling: no"},
		{400, stsError("IDPCommunicationError"), "status 400: IDPCommunicationError: no"},
		{400, `{"error":"temporarily_unavailable"}`, "status 400: temporarily_unavailable"},
		{stores.StatusNoAnswer, "", "connection refused"},
		{statusHangs, "", identityHost},
	} {
		t.Run(answer.want, func(t *testing.T) {
			eachIdentity(t, func(t *testing.T, c identityCase) {
				c.fail(answer.status, answer.body)
				began := time.Now()
				err := c.put()
				reason, _ := stores.Explain(err)
				summary, _, _ := strings.Cut(reason, ": ")
				testkit.Golden(t, "", summary)
				if !strings.Contains(reason, c.variable) || !strings.Contains(reason, answer.want) ||
					!stores.IsTemporary(err) || time.Since(began) > time.Minute {
					t.Errorf("after %v: %s", time.Since(began), reason)
				}

				time.AfterFunc(15*time.Second, func() { c.fail(0, "") })
				testkit.NoErr(t, c.put())
			})
		})
	}
}

// A refusal and an answer without credentials get one attempt. No request goes to the store without credentials.
func TestRefusalsOfIdentities(t *testing.T) {
	for _, answer := range []struct {
		status int
		want   string
	}{{403, "status 403: AccessDenied: no"}, {statusNonsense, ""}} {
		eachIdentity(t, func(t *testing.T, c identityCase) {
			c.fail(answer.status, stsError("AccessDenied"))
			began := time.Now()
			err := c.put()
			reason, _ := stores.Explain(err)
			summary, _, _ := strings.Cut(reason, ": ")
			testkit.Golden(t, "", summary)
			if !strings.Contains(reason, answer.want) || !strings.Contains(reason, c.variable) ||
				time.Since(began) != 0 || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
		})
	}
}

// Credentials are renewed after half of their life. While that fails, the old ones serve without a delay.
func TestOldCredentialsServeUntilTheyExpire(t *testing.T) {
	for _, status := range []int{503, 403, statusHangs} {
		eachIdentity(t, func(t *testing.T, c identityCase) {
			c.wantIssue(1)
			time.Sleep(29 * time.Minute)
			c.wantIssue(1)
			time.Sleep(2 * time.Minute)
			testkit.NoErr(t, c.put()) // it starts the renewal
			synctest.Wait()
			c.wantIssue(2)

			c.fail(status, "")
			time.Sleep(58 * time.Minute)
			c.wantIssue(2)
			time.Sleep(15 * time.Second)
			once := c.failures()
			c.wantIssue(2)
			if once == 0 || c.failures() != once {
				t.Errorf("%d requests for the first renewal, and %d after the next call", once, c.failures())
			}

			time.Sleep(time.Minute)
			if c.put() == nil {
				t.Error("credentials were used in their last minute")
			}
			c.fail(0, "")
			c.wantIssue(3)
		})
	}
}

// Calls share one renewal, and each ends with its own context.
func TestCallsDoNotWaitBeyondTheirContext(t *testing.T) {
	eachIdentity(t, func(t *testing.T, c identityCase) {
		c.fail(statusHangs, "")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		began := time.Now()
		var calls sync.WaitGroup
		for range 3 {
			calls.Go(func() { testkit.WantErr(t, c.b.Put(ctx, "a", nil), context.DeadlineExceeded) })
		}
		calls.Wait()
		if time.Since(began) != time.Second/2 || c.failures() != 1 {
			t.Errorf("%d requests in %v", c.failures(), time.Since(began))
		}
	})
}

// confirmWrite sends the status that Azure has for a write. That of S3 is the default.
func confirmWrite(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("X-Ms-Blob-Type") != "" {
		w.WriteHeader(http.StatusCreated)
	}
}

// A private CA is trusted only if the store's environment variable names it.
func TestCABundles(t *testing.T) {
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Ms-Request-Id", "1")
		w.Header().Set("Connection", "close")
		confirmWrite(w, r)
	}))
	srv.Config.ErrorLog = log.New(io.Discard, "", 0)
	srv.StartTLS()
	defer srv.Close()
	bundle := file(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})))

	for variable, url := range map[string]string{
		"AWS_CA_BUNDLE":      "s3://bkt?endpoint=" + srv.URL,
		"REQUESTS_CA_BUNDLE": "azure://account/box?endpoint=" + srv.URL,
	} {
		t.Run(variable, func(t *testing.T) {
			err := open(t, url, stores.Options{}).Put(t.Context(), "a", nil)
			if _, advice := stores.Explain(err); !strings.Contains(advice, variable) || stores.IsTemporary(err) {
				t.Errorf("%v, with the advice %q", err, advice)
			}

			t.Setenv(variable, bundle)
			testkit.NoErr(t, open(t, url, stores.Options{}).Put(t.Context(), "a", nil))

			t.Setenv(variable, file(t, "no certificate"))
			if w := stores.Warnings(url); len(w) != 1 || !strings.Contains(w[0].Msg, variable) {
				t.Error(w)
			}
		})
	}
}

// The answer of a proxy is neither a success nor proof that an object is missing.
func TestForeignAnswers(t *testing.T) {
	for _, url := range []string{s3URL, azureURL} {
		for _, h := range []http.HandlerFunc{
			http.NotFound,
			func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>log in</html>") },
		} {
			synctest.Test(t, func(t *testing.T) {
				everyCall(t.Context(), open(t, url, stores.ServedBy(h)), func(err error) {
					if err == nil || errors.Is(err, bucket.ErrNotFound) || stores.IsTemporary(err) {
						t.Errorf("%s: %v", url, err)
					}
				})
			})
		}

		b := open(t, url, stores.ServedBy(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Ms-Request-Id", "1")
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			w.Header().Set("Content-Range", "bytes 4-5/10")
			w.Header().Set("Content-Length", "2")
			w.WriteHeader(http.StatusPartialContent)
			_, _ = io.WriteString(w, "45")
		})))
		for off, want := range map[int64]string{0: "ignores ranges", 2: "ignores ranges", 4: "<nil>"} {
			if _, err := b.ReadAt(t.Context(), "a", make([]byte, 2), off); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: the bytes from 4 on, for a read at %d: %v", url, off, err)
			}
		}
	}
}
