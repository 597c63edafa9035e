package stores

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

const copySource = "X-Ms-Copy-Source"

// azureLogin has the credentials of an account: a key, a shared access signature (SAS), tokens, or none.
type azureLogin struct {
	account string
	// endpoint is the account's address, unless the store's URL names one.
	endpoint string
	key      []byte
	sas      url.Values
	tokens   *renewer[string]
}

// newAzureLogin takes the first credentials that the environment has. The variables are those of Microsoft's programs.
func newAzureLogin(account string, remote http.RoundTripper, opt Options) (*azureLogin, error) {
	const ofString = "AZURE_STORAGE_CONNECTION_STRING"
	fields := map[string]string{}
	for field := range strings.SplitSeq(os.Getenv(ofString), ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(field), "=")
		fields[strings.ToLower(name)] = value
	}
	key, sas := fields["accountkey"], fields["sharedaccesssignature"]
	switch {
	case os.Getenv(ofString) == "":
		key, sas = os.Getenv("AZURE_STORAGE_KEY"), os.Getenv("AZURE_STORAGE_SAS_TOKEN")
	case key+sas == "":
		return nil, errors.New(ofString + " has neither AccountKey nor SharedAccessSignature")
	case cmp.Or(fields["accountname"], account) != account, isOtherAccount(fields["blobendpoint"], account):
		return nil, errors.New(ofString + " is for another account")
	}
	public := fmt.Sprintf("https://%s.blob.%s", account, cmp.Or(fields["endpointsuffix"], "core.windows.net"))
	l := &azureLogin{account: account, endpoint: cmp.Or(fields["blobendpoint"], public)}
	var err error
	switch {
	case key != "":
		l.key, err = base64.StdEncoding.DecodeString(strings.TrimSpace(key))
		if err != nil {
			return nil, errors.New("the account key in the environment is not base64")
		}
	case sas != "":
		l.sas, err = url.ParseQuery(strings.TrimPrefix(strings.TrimSpace(sas), "?"))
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

// authorize adds the credentials to a complete request.
func (l *azureLogin) authorize(req *http.Request) error {
	switch {
	case l.key != nil:
		req.Header.Set("Authorization", "SharedKey "+l.account+":"+l.sign(l.signedLines(req)))
	case l.sas != nil:
		req.URL.RawQuery = strings.TrimPrefix(req.URL.RawQuery+"&"+l.sas.Encode(), "&")
	case l.tokens != nil:
		token, err := l.tokens.get(req.Context())
		if err != nil {
			return err
		}
		req.Header.Set("Authorization", "Bearer "+token)
		if req.Header.Get(copySource) != "" {
			req.Header.Set(copySource+"-Authorization", "Bearer "+token)
		}
	}
	return nil
}

// signedLines returns the parts of a request that Azure's scheme "Shared Key" signs. The empty lines stand for headers
// that this package never sends.
func (l *azureLogin) signedLines(req *http.Request) []string {
	length, h := "", req.Header
	if req.ContentLength > 0 {
		length = strconv.FormatInt(req.ContentLength, 10)
	}
	lines := []string{req.Method, "", "", length, h.Get("Content-Md5"), "", "", "", "", h.Get("If-None-Match"), "", ""}
	for _, name := range slices.Sorted(maps.Keys(h)) {
		if strings.HasPrefix(name, "X-Ms-") {
			lines = append(lines, strings.ToLower(name)+":"+h.Get(name))
		}
	}
	lines = append(lines, "/"+l.account+req.URL.EscapedPath())
	query := req.URL.Query()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		lines = append(lines, name+":"+query.Get(name))
	}
	return lines
}

func (l *azureLogin) sign(lines []string) string {
	mac := hmac.New(sha256.New, l.key)
	mac.Write([]byte(strings.Join(lines, "\n")))
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// readerSAS returns the SAS with which the server may read container/name for a copy. Tokens need none.
func (l *azureLogin) readerSAS(blob string) url.Values {
	if l.key == nil {
		return l.sas
	}
	expires := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	signature := l.sign([]string{
		"r", "", expires, "/blob/" + l.account + "/" + blob, "", "", "", azureVersion, "b", "", "", "", "", "", "", "",
	})
	return url.Values{"sp": {"r"}, "se": {expires}, "sv": {azureVersion}, "sr": {"b"}, "sig": {signature}}
}
