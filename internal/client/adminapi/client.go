package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"

	"chronik/internal/base/api"
)

// Client sends requests to the admin address of a node.
type Client struct {
	// Node has the address. If it has an id and a cluster, only that node may answer.
	Node api.Node
	// Do sends a request, as http.Client.Do does. It may add TLS and a login.
	Do func(*http.Request) (*http.Response, error)
}

// ErrNotSent marks the error of a request that no node has got. So it may go to another node, also if it is a change.
var ErrNotSent = errors.New("the request was not sent")

// maxAnswerBytes limits the memory for an answer.
const maxAnswerBytes = 256 << 20

// Call sends a request, and returns its answer. If the node refuses it, the error is an *Error.
func Call[A any](ctx context.Context, c Client, req Request[A]) (A, error) {
	var answer A
	err := c.call(ctx, req, &answer)
	if OperationOf(req).Changes && !IsDryRun(req) && mayHaveActed(err) {
		err = api.Mark(err, api.ErrOutcomeUnknown)
	}
	return answer, err
}

// mayHaveActed reports whether a node may have carried out a request that has failed.
func mayHaveActed(err error) bool {
	if refusal, answered := errors.AsType[*Error](err); answered {
		return refusal.Status >= http.StatusInternalServerError
	}
	return err != nil && !errors.Is(err, ErrNotSent)
}

func (c Client) call(ctx context.Context, req AnyRequest, into any) error {
	r, err := NewHTTPRequest(ctx, c.Node.Admin, req)
	if err != nil {
		return api.Mark(err, ErrNotSent)
	}
	// A change that is not sent to a silent node can go to another one, and its outcome is known.
	if r.Method != http.MethodGet && c.Node.Cluster != "" {
		if err := c.CheckIdentity(ctx); err != nil {
			return api.Mark(err, ErrNotSent)
		}
	}
	if c.Node.ID != 0 {
		r.Header.Set(NodeHeader, strconv.Itoa(int(c.Node.ID)))
	}
	if c.Node.Cluster != "" {
		r.Header.Set(ClusterHeader, c.Node.Cluster)
	}
	resp, err := c.Do(r)
	if err != nil {
		return noAnswer(c.Node.Admin, err)
	}
	defer func() { _ = resp.Body.Close() }()
	if err := c.checkAnswer(ctx, resp.Header); err != nil {
		return err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes))
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return ErrorOf(resp, body)
	}
	if raw, isRaw := into.(*Raw); isRaw {
		*raw = body
		return nil
	}
	return json.Unmarshal(body, into)
}

// noAnswer returns the cause of a failed request without the URL, but with the address.
func noAnswer(addr string, err error) error {
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err
	}
	network, ofNetwork := errors.AsType[*net.OpError](err)
	if ofNetwork && network.Op == "dial" {
		err = api.Mark(err, ErrNotSent)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%s does not answer in time: %w", addr, err)
	case ofNetwork && fmt.Sprint(network.Addr) == addr: // its text has the address
		return err
	}
	return fmt.Errorf("%s: %w", addr, err)
}
