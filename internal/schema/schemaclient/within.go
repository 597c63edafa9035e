package schemaclient

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"
)

// Getter answers a GET request of the registry's API. The path and the query are escaped.
type Getter func(ctx context.Context, path, query string) (status int, body []byte)

// Within returns a client for the GET requests of a registry in the same process.
func Within(get Getter) *Client {
	return &Client{
		servers: []Server{{URL: &url.URL{Scheme: "http", Host: "registry"}}},
		http:    []*http.Client{{Transport: limitedTransport{get}}},
	}
}

// RoundTrip implements http.RoundTripper without a connection.
func (get Getter) RoundTrip(r *http.Request) (*http.Response, error) {
	status, body := get(r.Context(), r.URL.EscapedPath(), r.URL.RawQuery)
	return &http.Response{StatusCode: status, Body: io.NopCloser(bytes.NewReader(body)), Request: r}, nil
}
