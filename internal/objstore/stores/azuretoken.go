package stores

import (
	"bytes"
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

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
)

const (
	storageScope = "https://storage.azure.com/.default"
	// renewAgain is the time after which a failed renewal of a valid token is repeated.
	renewAgain = 30 * time.Second
	// tokenTimeout limits a request for a token.
	tokenTimeout = 10 * time.Second
	// These variables name a workload identity, a service principal and a managed identity.
	workloadSource = "AZURE_FEDERATED_TOKEN_FILE"
	secretSource   = "AZURE_CLIENT_SECRET"
	managedSource  = "IDENTITY_ENDPOINT"
)

// azureTokens has the token of an identity in Microsoft Entra ID, and renews it after half of its life. With
// azidentity alone, calls would wait for each renewal, and fail with it although the old token is still valid.
type azureTokens struct {
	// source is the variable that names the identity.
	source    string
	transport http.RoundTripper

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
	t := &azureTokens{transport: newTransport(opt)}
	for _, t.source = range []string{workloadSource, secretSource} {
		if os.Getenv(t.source) == "" {
			continue
		}
		if os.Getenv("AZURE_TENANT_ID") == "" || os.Getenv("AZURE_CLIENT_ID") == "" {
			return nil, errors.New(t.source + " needs AZURE_TENANT_ID and AZURE_CLIENT_ID")
		}
		return t, nil
	}
	t.source = managedSource
	if os.Getenv(t.source) == "" {
		return nil, nil
	}
	t.transport = &stallTransport{next: cmp.Or(opt.transport, directClient(0).Transport), stall: opt.Stall}
	return t, nil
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

// fetch asks for a token with a new credential, because an old one would answer from its cache.
func (t *azureTokens) fetch(ctx context.Context) (azureToken, error) {
	client := &tokenClient{source: t.source, transport: t.transport}
	credential, err := client.credential()
	if err != nil {
		return azureToken{}, &tokenError{source: t.source, text: err.Error()}
	}
	token, err := credential.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{storageScope}})
	if err != nil {
		// The text of err is left out, because it may quote an answer with a token.
		invalid := &tokenError{source: t.source, text: "the answer has no valid token", temporary: ctx.Err() != nil}
		return azureToken{}, cmp.Or(client.failure, invalid)
	}
	now := time.Now()
	life := token.ExpiresOn.Sub(now)
	return azureToken{value: token.Token, renew: now.Add(life / 2), expires: now.Add(life)}, nil
}

// tokenClient sends the requests of azidentity for one token.
type tokenClient struct {
	source    string
	transport http.RoundTripper
	// endpoint is that of a managed identity. It replaces the fixed address that azidentity has for virtual machines.
	endpoint *url.URL
	// failure is the error of the last request. Those of azidentity do not say whether they are temporary.
	failure *tokenError
}

func (c *tokenClient) credential() (azcore.TokenCredential, error) {
	tenant, id := os.Getenv("AZURE_TENANT_ID"), os.Getenv("AZURE_CLIENT_ID")
	opt := azcore.ClientOptions{Transport: c, Retry: policy.RetryOptions{MaxRetries: -1}} // the retrier repeats
	// Instance discovery would ask Azure's public cloud about the authority that the operator has named.
	switch c.source {
	case workloadSource:
		file, err := os.ReadFile(os.Getenv(workloadSource))
		if err != nil {
			return nil, err
		}
		assertion := func(context.Context) (string, error) { return strings.TrimSpace(string(file)), nil }
		return azidentity.NewClientAssertionCredential(tenant, id, assertion,
			&azidentity.ClientAssertionCredentialOptions{ClientOptions: opt, DisableInstanceDiscovery: true})
	case secretSource:
		return azidentity.NewClientSecretCredential(tenant, id, os.Getenv(secretSource),
			&azidentity.ClientSecretCredentialOptions{ClientOptions: opt, DisableInstanceDiscovery: true})
	}
	endpoint, err := url.Parse(os.Getenv(managedSource))
	if err != nil {
		return nil, err
	}
	c.endpoint = endpoint
	managed := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: opt}
	if id != "" {
		managed.ID = azidentity.ClientID(id)
	}
	return azidentity.NewManagedIdentityCredential(managed)
}

// Do implements policy.Transporter.
func (c *tokenClient) Do(req *http.Request) (*http.Response, error) {
	if c.endpoint != nil {
		req.URL = c.endpoint.ResolveReference(&url.URL{RawQuery: req.URL.RawQuery})
		req.Host = req.URL.Host
	}
	var body []byte
	resp, err := c.transport.RoundTrip(req)
	if err == nil {
		body, err = io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes))
		_ = resp.Body.Close() // only read
	}
	if err != nil {
		c.failure = &tokenError{source: c.source, text: req.URL.Host + ": " + err.Error(), temporary: true}
		return nil, err
	}
	c.failure = c.refusal(resp.StatusCode, body)
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

// refusal returns the error in an answer, or nil.
func (c *tokenClient) refusal(status int, body []byte) *tokenError {
	if status == http.StatusOK {
		return nil
	}
	var answer struct {
		Problem string `json:"error_description"`
	}
	_ = json.Unmarshal(body, &answer)                         // the status is enough
	problem, _, _ := strings.Cut(answer.Problem, "Trace ID:") // the rest differs for each request
	// The endpoint of a managed identity answers 404 or 410 while it is updated.
	updating := c.source == managedSource && (status == http.StatusNotFound || status == http.StatusGone)
	return &tokenError{
		source: c.source, temporary: updating || isTemporaryStatus(status),
		text: fmt.Sprintf("status %d: %s", status, cmp.Or(shorten(problem), "the answer has no token")),
	}
}
