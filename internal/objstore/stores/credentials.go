package stores

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"gopkg.in/ini.v1"

	"chronik/internal/security/awsprofile"
)

// taskHost gives the tasks of Amazon's ECS and Fargate their credentials. Their environment names only the path. Tests
// replace it with a server of their own.
var taskHost = credentials.DefaultECSRoleEndpoint

// keys finds the credentials of requests. It implements credentials.Provider.
//
// It asks the sources in their order and takes the first credentials that it gets. Only the environment decides which
// sources there are. So a node never looks for a cloud on its own: where there is none, each request would wait for an
// answer. An error of a source ends the search, because the next source has another identity.
type keys struct {
	renewer[credentials.Value]
	sources []keySource
}

// keySource is a source of credentials for S3.
type keySource struct {
	name string
	// retrieve returns no key and no error if the source has no credentials.
	retrieve  func(*credentials.CredContext) (credentials.Value, error)
	transport http.RoundTripper
}

// newKeys returns the sources that the environment names. The variables are those of Amazon's own programs. remote
// sends the requests to other machines.
func newKeys(endpoint *url.URL, region string, remote http.RoundTripper, opt Options) *keys {
	k := &keys{sources: []keySource{{"environment", keyInEnvironment, remote}}}
	k.fetch = k.search
	addRole := func(variable, at string, transport http.RoundTripper) {
		if os.Getenv(variable) != "" {
			k.sources = append(k.sources, keySource{"role of " + variable, keyOfRole(at, region), transport})
		}
	}

	sts := os.Getenv("AWS_ENDPOINT_URL_STS")
	if sts == "" && !s3utils.IsAmazonEndpoint(*endpoint) {
		// other servers answer such requests there, and Amazon does not know their roles
		sts = endpoint.String()
	}
	addRole("AWS_WEB_IDENTITY_TOKEN_FILE", sts, remote)

	k.sources = append(k.sources, keySource{"shared credentials file", keyOfProfile, remote})

	const (
		ofTask     = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
		ofPod      = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
		ofInstance = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
	)
	local := newLocalTransport(opt)
	addRole(ofTask, taskHost+"/"+strings.TrimPrefix(os.Getenv(ofTask), "/"), local)
	addRole(ofPod, os.Getenv(ofPod), local)
	addRole(ofInstance, strings.TrimSuffix(os.Getenv(ofInstance), "/"), local)
	return k
}

// search returns the credentials of the first source that has any.
func (k *keys) search(ctx context.Context) (credentials.Value, time.Time, error) {
	for _, s := range k.sources {
		transport := &identityTransport{next: s.transport, source: identitySource{
			lack: "no credentials from the " + s.name, service: "STS, or the endpoint that gives them their role",
		}}
		client := &http.Client{
			Transport:     transport,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}

		v, err := s.retrieve(&credentials.CredContext{Client: client, Context: ctx})
		if err != nil {
			return credentials.Value{}, time.Time{}, transport.errorOr(ctx, err.Error())
		}
		if isComplete(v) {
			return v, v.Expiration, nil
		}
	}
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, time.Time{}, nil
}

func isComplete(v credentials.Value) bool { return v.AccessKeyID != "" && v.SecretAccessKey != "" }

func keyInEnvironment(cc *credentials.CredContext) (credentials.Value, error) {
	v, err := new(credentials.EnvAWS).RetrieveWithCredContext(cc)
	for _, part := range []*string{&v.AccessKeyID, &v.SecretAccessKey, &v.SessionToken} {
		*part = strings.TrimSpace(*part) // a secret that was made from a file ends in a newline
	}
	return v, err
}

// keyOfRole returns a source that asks an endpoint. minio-go chooses the protocol by the environment.
func keyOfRole(endpoint, region string) func(*credentials.CredContext) (credentials.Value, error) {
	return func(cc *credentials.CredContext) (credentials.Value, error) {
		v, err := (&credentials.IAM{Endpoint: endpoint, Region: region}).RetrieveWithCredContext(cc)
		if err == nil && !isComplete(v) {
			err = errors.New("the response has no valid key")
		}
		return v, err
	}
}

// keyOfProfile reads Amazon's shared files. Their keys have no expiry, so new ones hold at once.
func keyOfProfile(cc *credentials.CredContext) (none credentials.Value, _ error) {
	name := awsprofile.Selected()
	profile, err := awsprofile.Settings(name)
	if err != nil {
		return none, err
	}
	if profile.AssumesRole() { // minio-go would ignore the role
		return none, fmt.Errorf("the profile %s has role_arn, which chronik does not support; set AWS_PROFILE to a "+
			"profile with keys or a credential_process", name)
	}

	v, err := new(credentials.FileAWSCredentials).RetrieveWithCredContext(cc)
	_, malformed := errors.AsType[ini.ErrDelimiterNotFound](err)
	switch {
	case !profile.NamesIdentity() && !filesWanted():
		return v, nil // the user may have no such file, or one for other purposes
	case malformed: // the text of err has the line, which may be a secret
		return none, errors.New("a line is neither NAME = VALUE nor [PROFILE]")
	case err == nil && profile.NamesIdentity() && !isComplete(v):
		return none, fmt.Errorf("the profile %s gives no valid key", name)
	}
	return v, err
}

// filesWanted reports whether the environment names a file or a profile. Then it must exist.
func filesWanted() bool {
	return os.Getenv("AWS_SHARED_CREDENTIALS_FILE")+os.Getenv("AWS_CONFIG_FILE")+os.Getenv("AWS_PROFILE") != ""
}

// anonymous reports whether requests have no credentials.
func (k *keys) anonymous() bool {
	v, err := k.latest()
	return err == nil && !isComplete(v)
}

// Retrieve implements credentials.Provider. It does not wait, because minio-go holds a mutex meanwhile, which would
// keep other calls beyond the end of their contexts. s3Bucket.do has waited before.
func (k *keys) Retrieve() (credentials.Value, error) { return k.latest() }

// RetrieveWithCredContext implements credentials.Provider.
func (k *keys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.latest()
}

// IsExpired implements credentials.Provider. It turns the cache of minio-go off.
func (k *keys) IsExpired() bool { return true }
