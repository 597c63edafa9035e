package clientconfig

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// Options returns the options with which a Kafka client connects as the file describes. Without a file there are none.
func (f *File) Options() []kgo.Opt {
	var opts []kgo.Opt
	if f == nil {
		return nil
	}
	if f.TLS != nil {
		opts = append(opts, kgo.DialTLSConfig(f.TLS))
	}
	if m := f.SASL(); m != nil {
		opts = append(opts, kgo.SASL(m))
	}
	return opts
}

// SASL returns the mechanism with which a client logs in. It is nil without a login or without a file.
func (f *File) SASL() sasl.Mechanism {
	if f == nil {
		return nil
	}
	switch f.Mechanism {
	case Plain:
		return plain.Auth{User: f.User, Pass: f.Password}.AsMechanism()
	case ScramSHA256:
		return scram.Auth{User: f.User, Pass: f.Password}.AsSha256Mechanism()
	case ScramSHA512:
		return scram.Auth{User: f.User, Pass: f.Password}.AsSha512Mechanism()
	case OAuthBearer:
		return oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			token, err := f.token()
			return oauth.Auth{Token: token, Extensions: f.Extensions}, err
		})
	case AWSMSKIAM:
		return aws.ManagedStreamingIAM(f.awsKeys)
	}
	return nil
}

func (f *File) token() (string, error) {
	data, err := os.ReadFile(f.TokenFile)
	if err != nil {
		return "", fmt.Errorf("cannot read the token: %w", err)
	}
	token := strings.TrimSpace(string(data))
	if token == "" {
		return "", fmt.Errorf("%s has no token", f.TokenFile)
	}
	return token, nil
}

// HTTP returns a client for admin addresses with TLS. It keeps connections open, so there is one for each file.
func (f *File) HTTP() *http.Client {
	f.once.Do(func() {
		transport := http.DefaultTransport.(*http.Transport).Clone()
		transport.TLSClientConfig = f.TLS.Clone()
		f.http = &http.Client{Transport: transport}
	})
	return f.http
}

// Authorize adds the login to a request for an admin address. The caller must send it only over TLS.
func (f *File) Authorize(r *http.Request) error {
	switch f.Mechanism {
	case "":
		return nil
	case OAuthBearer:
		token, err := f.token()
		r.Header.Set("Authorization", "Bearer "+token)
		return err
	case AWSMSKIAM:
		return fmt.Errorf("%s: %s authenticates at Amazon MSK, not at an admin address", f.Path, AWSMSKIAM)
	}
	r.SetBasicAuth(f.User, f.Password)
	return nil
}

// NotTLS reports whether a request over TLS has failed because the other end does not use TLS.
func NotTLS(err error) bool {
	header := tls.RecordHeaderError{}
	return errors.As(err, &header) || errors.Is(err, http.ErrSchemeMismatch)
}
