package schemaclient

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"chronik/internal/base/codec"
)

const (
	contentType = "application/vnd.schemaregistry.v1+json"

	// requestTimeout is the time that one server has for a request.
	requestTimeout = 15 * time.Second
	dialTimeout    = 3 * time.Second

	maxAnswerBytes  = 32 << 20
	maxMessageBytes = 8 << 10

	// parallel is the number of requests that one caller sends at the same time.
	parallel = 8
)

// Server is one address of a registry.
type Server struct {
	// URL has no login. It may have a path, such as /contexts/.shop.
	URL *url.URL
	// TLS is nil for the CAs of the system.
	TLS *tls.Config
	// Authorize adds the login to a request. It is nil without a login.
	Authorize func(*http.Request) error
}

// ParseURLs reads URLs that are separated by commas. A login in a URL becomes the server's Authorize.
func ParseURLs(text string) ([]Server, error) {
	var servers []Server
	for part := range strings.SplitSeq(text, ",") {
		if part = strings.TrimSpace(part); part == "" {
			continue
		}
		u, err := url.Parse(part)
		// An @ in the path means that a slash in a password has ended the host too early.
		if err != nil || !isServerURL(u) || strings.Contains(u.Path, "@") {
			return nil, fmt.Errorf("URL number %d is not valid: want http://HOST:PORT or https://HOST:PORT; in a "+
				"password, write special characters like %%2F", len(servers)+1)
		}
		s := Server{URL: u}
		if login := u.User; login != nil {
			password, _ := login.Password()
			s.Authorize = func(r *http.Request) error {
				r.SetBasicAuth(login.Username(), password)
				return nil
			}
		}
		u.User = nil
		servers = append(servers, s)
	}
	if len(servers) == 0 {
		return nil, errors.New("there is no URL")
	}
	return servers, nil
}

func isServerURL(u *url.URL) bool {
	return slices.Contains([]string{"http", "https"}, u.Scheme) && u.Hostname() != "" && u.RawQuery+u.Fragment == ""
}

// Client sends requests to one registry. Several goroutines may use it at the same time.
type Client struct {
	servers []Server
	http    []*http.Client // one for each server, because their TLS settings differ
	// current is the index of the server that has answered last, so that a dead one delays only one request.
	current atomic.Int32
}

// New returns a client that tries the servers in their order. There must be at least one.
func New(servers []Server) *Client {
	c := &Client{servers: servers}
	for _, s := range servers {
		c.http = append(c.http, &http.Client{
			Timeout: requestTimeout,
			Transport: &http.Transport{
				Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext,
				TLSClientConfig: s.TLS.Clone(), MaxIdleConnsPerHost: parallel, IdleConnTimeout: 30 * time.Second,
			},
			// A redirection could lead the login to another server, or to one without TLS.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		})
	}
	return c
}

// Close closes the connections.
func (c *Client) Close() {
	for _, h := range c.http {
		h.CloseIdleConnections()
	}
}

// String returns the URL of the server that is in use.
func (c *Client) String() string { return c.servers[c.current.Load()].base() }

// LogsIn reports whether the requests to that server have a password or a token.
func (c *Client) LogsIn() bool { return c.servers[c.current.Load()].Authorize != nil }

// ClusterID returns the id of the Kafka cluster that stores the schemas, or "" if the registry does not show it.
func (c *Client) ClusterID(ctx context.Context) (string, error) {
	var answer struct {
		Scope struct {
			Clusters map[string]string `json:"clusters"`
		} `json:"scope"`
	}
	err := c.do(ctx, http.MethodGet, "/v1/metadata/id", nil, &answer)
	if status := StatusOf(err); status/100 == 4 && status != http.StatusUnauthorized {
		return "", nil
	}
	return answer.Scope.Clusters["kafka-cluster"], err
}

func (s Server) base() string { return strings.TrimRight(s.URL.String(), "/") }

// do sends a request, and reads the answer into answer unless that is nil. The next server gets the request if one
// does not answer or fails. A deletion is repeated only if it was not sent: it would fail after its own success.
func (c *Client) do(ctx context.Context, method, path string, body, answer any) (err error) {
	var data []byte
	if body != nil {
		if data, err = json.Marshal(body); err != nil {
			return err
		}
	}
	failed, first := &UnavailableError{}, int(c.current.Load())
	for n := range c.servers {
		i := (first + n) % len(c.servers)
		status, text, err := c.send(ctx, i, method, path, data)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil && status < http.StatusInternalServerError:
			c.current.Store(int32(i))
			return decodeAnswer(c.servers[i].base(), status, text, answer)
		case err == nil:
			err = decodeAnswer(c.servers[i].base(), status, text, nil)
		}
		failed.Causes = append(failed.Causes, err)
		if dial := (*net.OpError)(nil); method == http.MethodDelete && (!errors.As(err, &dial) || dial.Op != "dial") {
			break
		}
	}
	return failed
}

// send sends a request to server i.
func (c *Client) send(ctx context.Context, i int, method, path string, body []byte) (int, []byte, error) {
	s := c.servers[i]
	r, err := http.NewRequestWithContext(ctx, method, s.base()+path, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	r.Header.Set("Accept", contentType+", application/json")
	r.Header.Set("User-Agent", "chronik")
	r.Header.Set("Confluent-Accept-Unknown-Properties", "true") // the answers then have guids
	if body != nil {
		r.Header.Set("Content-Type", contentType)
	}
	if s.Authorize != nil {
		if err := s.Authorize(r); err != nil {
			return 0, nil, err
		}
	}
	resp, err := c.http[i].Do(r)
	if err != nil {
		return 0, nil, fmt.Errorf("%s: %w", s.base(), errors.Unwrap(err)) // without the path of the request
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes+1))
	switch {
	case err != nil:
		return 0, nil, fmt.Errorf("%s: %w", s.base(), err)
	case len(text) > maxAnswerBytes:
		return 0, nil, fmt.Errorf("%s: the answer is larger than %d MiB", s.base(), maxAnswerBytes>>20)
	}
	return resp.StatusCode, text, nil
}

// decodeAnswer reads the body of a success into answer, and returns any other answer as an Error.
func decodeAnswer(server string, status int, body []byte, answer any) error {
	if status/100 != 2 {
		e := &Error{}
		if codec.UnmarshalJSON(body, e) != nil || e.Code == 0 || e.Message == "" {
			e.Code, e.Message = 0, fmt.Sprintf("%s answers HTTP %d %s", server, status, http.StatusText(status))
		}
		e.Status, e.Message = status, Printable(e.Message)
		return e
	}
	if answer == nil {
		return nil
	}
	if err := codec.UnmarshalJSON(body, answer); err != nil {
		return fmt.Errorf("%s does not answer like a schema registry: %w", server, err)
	}
	return nil
}

// Printable returns a text of a server as one line of limited length, without characters that control a terminal.
func Printable(text string) string {
	if len(text) > maxMessageBytes {
		text = text[:maxMessageBytes] + "…"
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}
