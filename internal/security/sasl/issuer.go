package sasl

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
)

// IssuerClient returns the client for requests to the issuer of tokens. It trusts the CAs in a PEM file, or without one
// those of the system.
func IssuerClient(caFile string) *http.Client {
	return &http.Client{
		Timeout: fetchTimeout, Transport: trusting(caFile),
		CheckRedirect: func(req *http.Request, via []*http.Request) error {
			if via[0].Method != http.MethodGet || via[0].Header.Get("Authorization") != "" {
				return http.ErrUseLastResponse // its secrets are only for the address that was asked
			}
			if req.URL.Scheme != "https" || len(via) > 5 {
				return errors.New("a redirection to another protocol, or too many of them")
			}
			return nil
		},
	}
}

// trusting is the name of a file with CAs. Requests are rare, so each one reads it and has a connection of its own.
type trusting string

// RoundTrip implements http.RoundTripper.
func (file trusting) RoundTrip(req *http.Request) (*http.Response, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if file != "" {
		pem, err := os.ReadFile(string(file))
		if err != nil {
			return nil, fmt.Errorf("oauth.ca: %w", errors.Unwrap(err))
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errors.New("oauth.ca has no certificate in PEM")
		}
	}

	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, TLSHandshakeTimeout: fetchTimeout,
		DisableKeepAlives: true,
	}
	resp, err := transport.RoundTrip(req)
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return nil, fmt.Errorf("%w; put its CA into the file of oauth.ca", err)
	}
	return resp, err
}
