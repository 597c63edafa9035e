package stores

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
)

const (
	storageScope = "https://storage.azure.com/.default"
	// These variables name a workload identity, a service principal and a managed identity.
	workloadSource = "AZURE_FEDERATED_TOKEN_FILE"
	secretSource   = "AZURE_CLIENT_SECRET"
	managedSource  = "IDENTITY_ENDPOINT"
)

// newAzureTokens returns the tokens of an identity in Microsoft Entra ID, or nil if the environment names none. remote
// sends the requests to other machines.
func newAzureTokens(remote http.RoundTripper, opt Options) (*renewer[string], error) {
	for _, variable := range []string{workloadSource, secretSource} {
		if os.Getenv(variable) == "" {
			continue
		}
		if os.Getenv("AZURE_TENANT_ID") == "" || os.Getenv("AZURE_CLIENT_ID") == "" {
			return nil, errors.New(variable + " needs AZURE_TENANT_ID and AZURE_CLIENT_ID")
		}
		return &renewer[string]{fetch: azureIdentity{variable, remote}.fetch}, nil
	}

	if os.Getenv(managedSource) != "" {
		return &renewer[string]{fetch: azureIdentity{managedSource, newLocalTransport(opt)}.fetch}, nil
	}
	return nil, nil
}

// azureIdentity is the identity that an environment variable names.
type azureIdentity struct {
	variable  string
	transport http.RoundTripper
}

// fetch asks for a token with a new credential, because an old one would answer from its cache.
func (i azureIdentity) fetch(ctx context.Context) (string, time.Time, error) {
	source := identitySource{
		lack: "no token for " + i.variable, service: "Microsoft Entra ID, or the endpoint of their managed identity",
	}
	request := policy.TokenRequestOptions{Scopes: []string{storageScope}}
	if i.variable == managedSource {
		source.updateStatuses = []int{http.StatusNotFound, http.StatusGone}
		// All managed identities of a process share one cache, which only a request with claims bypasses.
		request.Claims = "{}"
	}

	client := &tokenClient{identityTransport: identityTransport{source: source, next: i.transport}}
	credential, err := client.credential(i.variable)
	if err != nil {
		return "", time.Time{}, &credentialError{source: source, text: err.Error()}
	}
	token, err := credential.GetToken(ctx, request)
	if err != nil {
		// The text of err is left out, because it may quote an answer with a token.
		return "", time.Time{}, client.errorOr(ctx, "the response has no valid token")
	}
	return token.Token, token.ExpiresOn, nil
}

// tokenClient sends the requests of azidentity for one token.
type tokenClient struct {
	identityTransport
	// endpoint is that of a managed identity. It replaces the fixed address that azidentity has for virtual machines.
	endpoint *url.URL
}

func (c *tokenClient) credential(variable string) (azcore.TokenCredential, error) {
	tenant, id := os.Getenv("AZURE_TENANT_ID"), os.Getenv("AZURE_CLIENT_ID")
	opt := azcore.ClientOptions{Transport: c, Retry: policy.RetryOptions{MaxRetries: -1}} // the retrier repeats
	// Instance discovery would ask Azure's public cloud about the authority that the operator has named.
	switch variable {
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
	return c.RoundTrip(req)
}
