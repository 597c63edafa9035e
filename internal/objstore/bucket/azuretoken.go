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
	"time"
)

const (
	storageResource = "https://storage.azure.com/"
	// renewAgain is the time after which a failed renewal of a valid token is repeated.
	renewAgain = 30 * time.Second
)

// azureTokens has the token of an identity in Microsoft Entra ID, and renews it after half of its life.
type azureTokens struct {
	// source is the variable that names the identity.
	source    string
	transport http.RoundTripper
	request   func(context.Context) (*http.Request, error)

	turn           chan struct{} // a lock for the fields below, whose waiters can give up
	token          string
	renew, expires time.Time
}

// newAzureTokens returns nil if the environment names no identity.
func newAzureTokens(opt Options) (*azureTokens, error) {
	t := &azureTokens{transport: newTransport(opt), request: applicationRequest, turn: make(chan struct{}, 1)}
	for _, t.source = range []string{"AZURE_FEDERATED_TOKEN_FILE", "AZURE_CLIENT_SECRET"} {
		if os.Getenv(t.source) == "" {
			continue
		}
		if os.Getenv("AZURE_TENANT_ID") == "" || os.Getenv("AZURE_CLIENT_ID") == "" {
			return nil, errors.New(t.source + " needs AZURE_TENANT_ID and AZURE_CLIENT_ID")
		}
		return t, nil
	}
	t.source, t.request = "IDENTITY_ENDPOINT", managedRequest
	if os.Getenv(t.source) == "" {
		return nil, nil
	}
	t.transport = &stallTransport{next: directClient(0).Transport, stall: opt.Stall}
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
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, os.Getenv("IDENTITY_ENDPOINT"), nil)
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

// get returns a valid token. While it cannot be renewed, the old one serves until it expires.
func (t *azureTokens) get(ctx context.Context) (string, error) {
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	if now := time.Now(); now.Before(t.renew) && now.Before(t.expires) {
		return t.token, nil
	}
	err := t.fetch(ctx)
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case time.Now().Before(t.expires):
		t.renew = time.Now().Add(renewAgain)
	default:
		return "", refusal{http.StatusUnauthorized, "no token for " + t.source, err.Error()}
	}
	return t.token, nil
}

func (t *azureTokens) fetch(ctx context.Context) error {
	req, err := t.request(ctx)
	if err != nil {
		return err
	}
	now := time.Now()
	resp, err := t.transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("%s: %w", req.URL.Host, err)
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
		return fmt.Errorf("status %d: %s", resp.StatusCode, cmp.Or(shorten(problem), "the answer has no token"))
	}
	seconds, err := answer.ExpiresIn.Int64()
	if on, missing := answer.ExpiresOn.Int64(); missing == nil {
		seconds, err = on-now.Unix(), nil
	}
	if err != nil {
		return errors.New("the answer does not say when the token expires")
	}
	life := time.Duration(seconds) * time.Second
	t.token, t.renew, t.expires = answer.Token, now.Add(life/2), now.Add(life)
	return nil
}
