package stores

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// askTimeout limits each request for credentials to an address of the machine.
const askTimeout = 2 * time.Second

// taskHost gives the tasks of Amazon's ECS and Fargate their credentials. Their environment names only the path. Tests
// replace it with a server of their own.
var taskHost = credentials.DefaultECSRoleEndpoint

// keys finds the credentials of requests. It implements credentials.Provider, whose callers hold a lock.
//
// It asks the sources in their order and takes the first credentials that it gets. Only the environment decides which
// sources there are. So a node never looks for a cloud on its own: where there is none, each request would wait for an
// answer. An error of a source ends the search, because requests without credentials would only be denied for another
// reason.
type keys struct {
	sources []source
	// current is the source of the last credentials. It is nil if there were none: then the next request looks again.
	current *source
	// anonymous is true while requests have no credentials.
	anonymous atomic.Bool
}

type source struct {
	credentials.Provider
	name string
}

// newKeys returns the sources that the environment names. The variables are those of Amazon's own programs.
func newKeys(endpoint *url.URL, region string, stall time.Duration) *keys {
	k := &keys{sources: []source{{&credentials.EnvAWS{}, "environment"}}}
	if file := os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"); file != "" {
		role := &credentials.IAM{Endpoint: os.Getenv("AWS_ENDPOINT_URL_STS"), Region: region}
		if role.Endpoint == "" && !s3utils.IsAmazonEndpoint(*endpoint) {
			// other servers answer such requests there, and Amazon does not know their roles
			role.Endpoint = endpoint.String()
		}
		k.sources = append(k.sources, source{role, "role of AWS_WEB_IDENTITY_TOKEN_FILE"})
	}
	k.sources = append(k.sources, source{&files{}, "shared credentials file"})
	near := directClient(min(askTimeout, stall))
	const ofTask = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
	if at := os.Getenv(ofTask); at != "" {
		role := &credentials.IAM{Endpoint: taskHost + "/" + strings.TrimPrefix(at, "/"), Client: near}
		k.sources = append(k.sources, source{role, "role of " + ofTask})
	}
	for _, name := range []string{"AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_EC2_METADATA_SERVICE_ENDPOINT"} {
		if at := os.Getenv(name); at != "" {
			k.sources = append(k.sources, source{&credentials.IAM{Endpoint: at, Client: near}, "role of " + name})
		}
	}
	return k
}

// directClient returns a client that uses no proxy, because the address belongs to this machine.
func directClient(timeout time.Duration) *http.Client {
	tr := http.DefaultTransport.(*http.Transport).Clone()
	tr.Proxy, tr.DisableKeepAlives = nil, true
	return &http.Client{Transport: tr, Timeout: timeout}
}

// RetrieveWithCredContext implements credentials.Provider.
func (k *keys) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	k.current = nil
	for i := range k.sources {
		s := &k.sources[i]
		v, err := s.RetrieveWithCredContext(cc)
		if err != nil {
			return credentials.Value{}, fmt.Errorf("no credentials from the %s: %w", s.name, err)
		}
		if v.AccessKeyID != "" && v.SecretAccessKey != "" {
			k.current = s
			k.anonymous.Store(false)
			return v, nil
		}
	}
	k.anonymous.Store(true)
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
}

// Retrieve implements credentials.Provider.
func (k *keys) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

// IsExpired implements credentials.Provider.
func (k *keys) IsExpired() bool { return k.current == nil || k.current.IsExpired() }

// files reads the shared credentials file. Keys without an end always count as expired, so they are read again for each
// request, and new ones hold at once.
type files struct{ credentials.FileAWSCredentials }

// RetrieveWithCredContext implements credentials.Provider.
func (f *files) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	v, err := f.FileAWSCredentials.RetrieveWithCredContext(cc)
	if err != nil && !filesWanted() {
		return credentials.Value{}, nil // the user may have no such file, or one for other purposes
	}
	return v, err
}

// filesWanted reports whether the environment names a file or a profile. Then it must exist.
func filesWanted() bool {
	return os.Getenv("AWS_SHARED_CREDENTIALS_FILE")+os.Getenv("AWS_CONFIG_FILE")+os.Getenv("AWS_PROFILE") != ""
}
