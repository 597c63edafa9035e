package schemaclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/twmb/franz-go/pkg/sr"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
)

const (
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
			Transport: limitedTransport{&http.Transport{
				Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext,
				TLSClientConfig: s.TLS.Clone(), MaxIdleConnsPerHost: parallel, IdleConnTimeout: 30 * time.Second,
			}},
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
func (c *Client) do(ctx context.Context, method, path string, body, answer any) error {
	failed, first := &UnavailableError{}, int(c.current.Load())
	sent := false
	unanswered := func(err error) error {
		if sent && changes(method, path) {
			return api.Mark(err, api.ErrOutcomeUnknown)
		}
		return err
	}

	for n := range c.servers {
		i := (first + n) % len(c.servers)
		status, text, err := c.send(ctx, i, method, path, body)
		network, ofNetwork := errors.AsType[*net.OpError](err)
		sent = sent || !ofNetwork || network.Op != "dial"
		switch {
		case ctx.Err() != nil:
			return unanswered(ctx.Err())
		case err == nil && status < http.StatusInternalServerError:
			c.current.Store(int32(i))
			return decodeAnswer(c.servers[i].base(), status, text, answer)
		case err == nil:
			err = decodeAnswer(c.servers[i].base(), status, text, nil)
		}
		failed.Causes = append(failed.Causes, err)
		if method == http.MethodDelete && sent {
			break
		}
	}
	return unanswered(failed)
}

// changes reports whether a request changes the registry. Other POST requests than a registration only ask.
func changes(method, path string) bool {
	route, _, _ := strings.Cut(path, "?")
	registers := strings.HasPrefix(route, "/subjects/") && strings.HasSuffix(route, "/versions")
	return method == http.MethodPut || method == http.MethodDelete || (method == http.MethodPost && registers)
}

// send sends a request to server i, and returns the status and the body of its answer.
func (c *Client) send(ctx context.Context, i int, method, path string, body any) (status int, text []byte, err error) {
	s := c.servers[i]
	var prepareErr error
	client, err := sr.NewClient(sr.URLs(s.base()), sr.HTTPClient(c.http[i]), sr.UserAgent("chronik"),
		sr.PreReq(func(r *http.Request) error {
			prepareErr = s.prepare(r, path)
			return prepareErr
		}))
	if err != nil {
		return 0, nil, err
	}
	if err = client.Do(ctx, method, path, body, &text); err == nil {
		return http.StatusOK, text, nil
	}
	if prepareErr != nil {
		return 0, nil, prepareErr
	}
	if refusal, ok := errors.AsType[*sr.ResponseError](err); ok {
		return refusal.StatusCode, refusal.Raw, nil
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return 0, nil, fmt.Errorf("%s: the response is larger than %d MiB", s.base(), maxAnswerBytes>>20)
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request
	}
	return 0, nil, fmt.Errorf("%s: %w", s.base(), cmp.Or(errors.Unwrap(err), err)) // without the path of the request
}

// prepare completes a request of package sr. It sets the URL again, because sr escapes a query and drops an empty
// subject from the path.
func (s Server) prepare(r *http.Request, path string) (err error) {
	if r.URL, err = url.Parse(s.base() + path); err != nil {
		return err
	}
	r.Header.Set("Accept", r.Header.Get("Accept")+", application/json")
	r.Header.Set("Confluent-Accept-Unknown-Properties", "true") // the answers then have guids
	if s.Authorize == nil {
		return nil
	}
	return s.Authorize(r)
}

// limitedTransport limits the size of answers, which package sr reads whole.
type limitedTransport struct{ next http.RoundTripper }

func (t limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.next.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxAnswerBytes)
	}
	return resp, err
}

func (t limitedTransport) CloseIdleConnections() {
	if next, ok := t.next.(*http.Transport); ok {
		next.CloseIdleConnections()
	}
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
