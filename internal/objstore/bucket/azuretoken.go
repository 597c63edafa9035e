package bucket

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	storageResource = "https://storage.azure.com/"
	// renewAgain is the time after which a failed renewal of a valid token is repeated.
	renewAgain = 30 * time.Second
	// tokenTimeout limits a request for a token.
	tokenTimeout = 10 * time.Second
	// managedSource is the variable that names a managed identity.
	managedSource = "IDENTITY_ENDPOINT"
)

// azureTokens has the token of an identity in Microsoft Entra ID, and renews it after half of its life.
type azureTokens struct {
	// source is the variable that names the identity.
	source    string
	transport http.RoundTripper
	request   func(context.Context) (*http.Request, error)

	mu    sync.Mutex
	token azureToken
	// renewal is the request that runs; nil if there is none.
	renewal *renewal
}

type azureToken struct {
	value          string
	renew, expires time.Time
}

// renewal is a request for a token. It has its result when done is closed.
type renewal struct {
	done  chan struct{}
	token azureToken
	err   error
}

// tokenError is the reason why an identity has no token.
type tokenError struct {
	source, text string
	temporary    bool
}

func (e *tokenError) Error() string { return "no token for " + e.source + ": " + e.text }

func (e *tokenError) explain() (reason, advice string) {
	if e.temporary {
		return "the identity service of the object store fails: " + shorten(e.Error()),
			"check that the nodes reach Microsoft Entra ID, or the endpoint of their managed identity"
	}
	return "the object store refuses access: " + shorten(e.Error()),
		"check the identity that the environment of the nodes names"
}

// newAzureTokens returns nil if the environment names no identity.
func newAzureTokens(opt Options) (*azureTokens, error) {
	t := &azureTokens{transport: newTransport(opt), request: applicationRequest}
	for _, t.source = range []string{"AZURE_FEDERATED_TOKEN_FILE", "AZURE_CLIENT_SECRET"} {
		if os.Getenv(t.source) == "" {
			continue
		}
		if os.Getenv("AZURE_TENANT_ID") == "" || os.Getenv("AZURE_CLIENT_ID") == "" {
			return nil, errors.New(t.source + " needs AZURE_TENANT_ID and AZURE_CLIENT_ID")
		}
		return t, nil
	}
	t.source, t.request = managedSource, managedRequest
	if os.Getenv(t.source) == "" {
		return nil, nil
	}
	t.transport = &stallTransport{next: cmp.Or(opt.transport, directClient(0).Transport), stall: opt.Stall}
	return t, nil
}

// applicationRequest asks for the token of a workload identity or a service principal. It reads the file each time,
// because Kubernetes replaces it.
func applicationRequest(ctx context.Context) (*http.Request, error) {
	form := url.Values{
		"grant_type": {"client_credentials"}, "client_id": {os.Getenv("AZURE_CLIENT_ID")},
		"scope": {storageResource + ".default"},
	}
	if file := os.Getenv("AZURE_FEDERATED_TOKEN_FILE"); file != "" {
		assertion, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		form.Set("client_assertion", strings.TrimSpace(string(assertion)))
		form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
	} else {
		form.Set("client_secret", os.Getenv("AZURE_CLIENT_SECRET"))
	}
	authority := strings.TrimSuffix(cmp.Or(os.Getenv("AZURE_AUTHORITY_HOST"), "https://login.microsoftonline.com"), "/")
	req, err := http.NewRequestWithContext(ctx, http.MethodPost,
		authority+"/"+os.Getenv("AZURE_TENANT_ID")+"/oauth2/v2.0/token", strings.NewReader(form.Encode()))
	if err == nil {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	return req, err
}

// managedRequest asks for the token of a managed identity: as a virtual machine does, or with IDENTITY_HEADER as App
// Service and Container Apps do.
func managedRequest(ctx context.Context) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, os.Getenv(managedSource), nil)
	if err != nil {
		return nil, err
	}
	query := url.Values{"resource": {storageResource}, "api-version": {"2018-02-01"}}
	req.Header.Set("Metadata", "true")
	if secret := os.Getenv("IDENTITY_HEADER"); secret != "" {
		query.Set("api-version", "2019-08-01")
		req.Header.Set("X-Identity-Header", secret)
	}
	if id := os.Getenv("AZURE_CLIENT_ID"); id != "" {
		query.Set("client_id", id)
	}
	req.URL.RawQuery = query.Encode()
	return req, nil
}

// get returns a valid token. The old one serves until it is renewed or expires, so only a call without one waits.
func (t *azureTokens) get(ctx context.Context) (string, error) {
	t.mu.Lock()
	token := t.token
	valid := time.Now().Before(token.expires)
	if t.renewal == nil && (!valid || time.Now().After(token.renew)) {
		t.renewal = &renewal{done: make(chan struct{})}
		go t.renew(context.WithoutCancel(ctx), t.renewal)
	}
	r := t.renewal
	t.mu.Unlock()
	if valid {
		return token.value, nil
	}
	select {
	case <-r.done:
		return r.token.value, r.err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

func (t *azureTokens) renew(ctx context.Context, r *renewal) {
	defer close(r.done)
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	r.token, r.err = t.fetch(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.renewal = nil
	if r.err != nil {
		t.token.renew = time.Now().Add(renewAgain)
		return
	}
	t.token = r.token
}

// isTemporary reports whether an answer without a token may pass. The endpoint of a managed identity answers 404 or 410
// while it is updated.
func (t *azureTokens) isTemporary(status int) bool {
	updating := t.source == managedSource && (status == http.StatusNotFound || status == http.StatusGone)
	return updating || isTemporaryStatus(status)
}

func (t *azureTokens) fetch(ctx context.Context) (azureToken, error) {
	req, err := t.request(ctx)
	if err != nil {
		return azureToken{}, &tokenError{source: t.source, text: err.Error()}
	}
	now := time.Now()
	resp, err := t.transport.RoundTrip(req)
	if err != nil {
		return azureToken{}, &tokenError{source: t.source, text: req.URL.Host + ": " + err.Error(), temporary: true}
	}
	defer func() { _ = resp.Body.Close() }() // only read
	var answer struct {
		Token     string      `json:"access_token"`
		ExpiresIn json.Number `json:"expires_in"`
		ExpiresOn json.Number `json:"expires_on"`
		Problem   string      `json:"error_description"`
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxAnswerBytes)).Decode(&answer)
	if err != nil || answer.Token == "" {
		problem, _, _ := strings.Cut(answer.Problem, "Trace ID:") // the rest differs for each request
		return azureToken{}, &tokenError{
			source: t.source, temporary: t.isTemporary(resp.StatusCode) || isDisconnect(err) || ctx.Err() != nil,
			text: fmt.Sprintf("status %d: %s", resp.StatusCode, cmp.Or(shorten(problem), "the answer has no token")),
		}
	}
	seconds, err := answer.ExpiresIn.Int64()
	if on, missing := answer.ExpiresOn.Int64(); missing == nil {
		seconds, err = on-now.Unix(), nil
	}
	if err != nil {
		return azureToken{}, &tokenError{source: t.source, text: "the answer does not say when the token expires"}
	}
	life := time.Duration(seconds) * time.Second
	return azureToken{value: answer.Token, renew: now.Add(life / 2), expires: now.Add(life)}, nil
}
