package sasl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"chronik/internal/base/api"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/base/textfile"
)

// Times of reading the keys again.
const (
	fileInterval = 10 * time.Second
	urlInterval  = time.Hour
	// leastInterval is the shortest time between two requests, also if many tokens have an unknown key.
	leastInterval = 2 * time.Second
	retryInterval = 10 * time.Second
	// keysWait is how long a login waits for the keys. It is half of the time that a connection has for its login.
	keysWait     = 5 * time.Second
	fetchTimeout = 10 * time.Second
)

// maxKeys bounds the size of a key set in bytes.
const maxKeys = 1 << 20

// Keys are the public keys of the issuer of tokens. They are read in the background. Only a login whose token fits none
// of them waits for the issuer.
type Keys struct {
	from  string // a file or an https URL
	http  *http.Client
	set   atomic.Pointer[[]jose.JSONWebKey]
	asked chan struct{}

	// begun counts the reads. They run one after the other.
	begun atomic.Int64
	last  atomic.Pointer[keysRead]
	ended task.Signal
}

// keysRead is the result of one read.
type keysRead struct {
	number int64
	failed bool
}

// ErrNoKeys means that a token can be neither accepted nor refused. It matches api.ErrUnavailable.
var ErrNoKeys = api.Errorf(api.ErrUnavailable, "the node cannot read the current keys of the token's issuer; try again")

// NewKeys returns the keys of a JWKS file or an https URL. They are empty until they are read. caFile is that of
// IssuerClient.
func NewKeys(from, caFile string) *Keys {
	k := &Keys{from: from, http: IssuerClient(caFile), asked: make(chan struct{}, 1)}
	k.set.Store(&[]jose.JSONWebKey{})
	k.last.Store(&keysRead{})
	return k
}

// Job returns the job that reads the keys. After an error it keeps the old ones.
func (k *Keys) Job() jobs.Job {
	interval := fileInterval
	if k.IsRemote() {
		interval = urlInterval
	}
	var last time.Time
	return jobs.Job{
		Name: "read-oauth-keys", Every: interval, Retry: retryInterval, Severity: jobs.Severe,
		Failure: "the keys of an OAuth issuer cannot be read",
		Advice:  "check oauth.keys, oauth.other_issuers and oauth.ca; until then, only keys that were read before work",
		Wake:    []jobs.Event{func() <-chan struct{} { return k.asked }},
		Settle:  func(ctx context.Context) { task.Sleep(ctx, leastInterval-time.Since(last)) },
		Do: func(ctx context.Context) error {
			err := k.Read(ctx)
			last = time.Now()
			return err
		},
	}
}

// IsRemote reports whether the keys come from a URL.
func (k *Keys) IsRemote() bool { return strings.Contains(k.from, "://") }

// Missing reports whether no read has succeeded yet.
func (k *Keys) Missing() bool { return len(*k.set.Load()) == 0 }

// verify checks the signature of a token with the keys that are known.
func (k *Keys) verify(token *jwt.JSONWebToken) error {
	keys := k.find(token.Headers[0].KeyID)
	if len(keys) == 0 {
		return errors.New("the key that signed the token is not among those of its issuer")
	}
	for _, key := range keys {
		if token.Claims(key) == nil {
			return nil
		}
	}
	return errors.New("the signature of the token is wrong")
}

// verifyCurrent is verify for keys with a Job. The issuer may have a new key. So a token is refused only after a read
// that has begun after its arrival (rule A41).
func (k *Keys) verifyCurrent(ctx context.Context, token *jwt.JSONWebToken) error {
	if k.verify(token) == nil {
		return nil
	}

	before := k.begun.Load()
	task.Nudge(k.asked)
	ctx, cancel := context.WithTimeout(ctx, keysWait)
	defer cancel()
	for range task.Changes(ctx, k.ended.Wait) {
		last := k.last.Load()
		switch err := k.verify(token); {
		case err == nil:
			return nil
		case last.number <= before:
		case last.failed:
			return ErrNoKeys
		default:
			return err
		}
	}
	return ErrNoKeys
}

// find returns the keys with this id, or all if the token names none.
func (k *Keys) find(id string) []jose.JSONWebKey {
	all := *k.set.Load()
	if id == "" {
		return all
	}
	var found []jose.JSONWebKey
	for _, key := range all {
		if key.KeyID == id {
			found = append(found, key)
		}
	}
	return found
}

// Read reads the keys once.
func (k *Keys) Read(ctx context.Context) (err error) {
	number := k.begun.Add(1)
	defer func() {
		k.last.Store(&keysRead{number, err != nil})
		k.ended.Notify()
	}()

	in, err := k.open(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	b, err := io.ReadAll(io.LimitReader(in, maxKeys))
	if err != nil {
		return err
	}
	keys, err := parseKeys(b)
	if err != nil {
		return err
	}
	k.set.Store(&keys)
	return nil
}

func (k *Keys) open(ctx context.Context) (io.ReadCloser, error) {
	if !k.IsRemote() {
		return os.Open(k.from)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.from, http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := k.http.Do(req)
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err) // without the URL, whose query may have a secret
	}
	if resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("the response is %s", resp.Status)
	}
	return resp.Body, nil
}

// parseKeys returns the public keys of a JWKS document. Keys of unknown types are left out.
func parseKeys(b []byte) ([]jose.JSONWebKey, error) {
	var doc struct {
		Keys []json.RawMessage `json:"keys"`
	}
	text, err := textfile.Decode(b)
	if err == nil {
		err = json.Unmarshal(text, &doc)
	}
	if err != nil {
		return nil, fmt.Errorf("not a JWKS document: %w", err)
	}
	var keys []jose.JSONWebKey
	for _, raw := range doc.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) == nil && key.Valid() && key.IsPublic() && key.Use != "enc" {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("the JWKS document has no public key for signatures")
	}
	return keys, nil
}
