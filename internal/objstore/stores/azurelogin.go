package stores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"
)

// azureLogin has the credentials of an account: a key, a shared access signature (SAS), tokens, or none.
type azureLogin struct {
	// endpoint is the account's address, unless the store's URL names one.
	endpoint string
	key      *container.SharedKeyCredential
	sas      url.Values
	tokens   *renewer[string]
}

// newAzureLogin takes the first credentials that the environment has. The variables are those of Microsoft's programs.
// The SDK's parser of connection strings does not show their account, and lets no URL name another endpoint.
func newAzureLogin(account string, remote http.RoundTripper, opt Options) (*azureLogin, error) {
	const ofString = "AZURE_STORAGE_CONNECTION_STRING"
	fields := map[string]string{}
	for field := range strings.SplitSeq(os.Getenv(ofString), ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(field), "=")
		fields[strings.ToLower(name)] = value
	}
	key, signature := fields["accountkey"], fields["sharedaccesssignature"]
	switch {
	case os.Getenv(ofString) == "":
		key, signature = os.Getenv("AZURE_STORAGE_KEY"), os.Getenv("AZURE_STORAGE_SAS_TOKEN")
	case key+signature == "":
		return nil, errors.New(ofString + " has neither AccountKey nor SharedAccessSignature")
	case cmp.Or(fields["accountname"], account) != account, isOtherAccount(fields["blobendpoint"], account):
		return nil, errors.New(ofString + " is for another account")
	}
	public := fmt.Sprintf("https://%s.blob.%s", account, cmp.Or(fields["endpointsuffix"], "core.windows.net"))
	l := &azureLogin{endpoint: cmp.Or(fields["blobendpoint"], public)}
	var err error
	switch {
	case key != "":
		l.key, err = container.NewSharedKeyCredential(account, strings.TrimSpace(key))
		if err != nil {
			return nil, errors.New("the account key in the environment is not base64")
		}
	case signature != "":
		l.sas, err = url.ParseQuery(strings.TrimPrefix(strings.TrimSpace(signature), "?"))
		if err != nil || !l.sas.Has("sig") || !l.sas.Has("sv") {
			return nil, errors.New("the SAS in the environment is not the part of a URL with sv=… and sig=…")
		}
	default:
		l.tokens, err = newAzureTokens(remote, opt)
	}
	return l, err
}

// isOtherAccount reports whether an endpoint is Azure's address of another account.
func isOtherAccount(endpoint, account string) bool {
	first, _, ofAzure := strings.Cut(endpoint, ".blob.core.")
	return ofAzure && !strings.HasSuffix(first, "//"+account)
}

func (l *azureLogin) anonymous() bool { return l.key == nil && l.sas == nil && l.tokens == nil }

// Do implements policy.Policy. It adds the protocol's version and the token. The SDK's policy for tokens would make
// calls wait for each renewal.
func (l *azureLogin) Do(req *policy.Request) (*http.Response, error) {
	bearer, err := l.bearer(req.Raw().Context())
	if err != nil {
		return nil, err
	}
	header := req.Raw().Header
	header["x-ms-version"] = []string{azureVersion} // the SDK has set it in this spelling
	if bearer != nil {
		header.Set("Authorization", *bearer)
	}
	return req.Next()
}

// bearer returns the authorization of an identity, or nil if there is none.
func (l *azureLogin) bearer(ctx context.Context) (*string, error) {
	if l.tokens == nil {
		return nil, nil //nolint:nilnil // the SDK takes nil for no header
	}
	token, err := l.tokens.get(ctx)
	return new("Bearer " + token), err
}

// readerSAS returns the query with which the server may read a blob for a copy. Only a key needs one. The SDK's
// GetSASURL would take the account for the container in an endpoint such as http://host:port/account.
func (l *azureLogin) readerSAS(containerName, blobName string) (string, error) {
	if l.key == nil {
		return "", nil
	}
	query, err := sas.BlobSignatureValues{
		Version: azureVersion, ContainerName: containerName, BlobName: blobName, Permissions: "r",
		ExpiryTime: time.Now().Add(time.Hour),
	}.SignWithSharedKey(l.key)
	return "?" + query.Encode(), err
}
