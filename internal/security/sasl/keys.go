package sasl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"chronik/internal/base/task"
)

// Times of reading the keys again.
const (
	fileInterval = 10 * time.Second
	urlInterval  = time.Hour
	// leastInterval is the shortest time between two requests, also if many tokens have an unknown key.
	leastInterval = 10 * time.Second
	fetchTimeout  = 10 * time.Second
)

// maxKeys bounds the size of a key set in bytes.
const maxKeys = 1 << 20

// Keys are the public keys of the issuer of tokens. They are read in the background, so that no login waits for the
// issuer.
type Keys struct {
	from  string // a file or an https URL
	http  *http.Client
	log   *slog.Logger
	set   atomic.Pointer[[]jose.JSONWebKey]
	asked chan struct{}
}

// NewKeys returns the keys of a JWKS file or an https URL. They are empty until Run has read them.
func NewKeys(from string, log *slog.Logger) *Keys {
	k := &Keys{from: from, log: log, asked: make(chan struct{}, 1)}
	k.http = &http.Client{Timeout: fetchTimeout, CheckRedirect: func(req *http.Request, via []*http.Request) error {
		if req.URL.Scheme != "https" || len(via) > 5 {
			return errors.New("a redirection to another protocol, or too many of them")
		}
		return nil
	}}
	k.set.Store(&[]jose.JSONWebKey{})
	return k
}

// Run reads the keys again and again until ctx ends. After an error it keeps the old ones.
func (k *Keys) Run(ctx context.Context) {
	interval, last := fileInterval, ""
	if strings.Contains(k.from, "://") {
		interval = urlInterval
	}
	for {
		pause := interval
		if err := k.read(ctx); err == nil {
			last = ""
		} else {
			pause = leastInterval
			if ctx.Err() == nil && err.Error() != last {
				last = err.Error()
				k.log.Error("keys of oauth.keys not read, the old ones stay in use", "keys", len(*k.set.Load()), "err",
					err)
			}
		}
		if !k.sleep(ctx, pause) {
			return
		}
	}
}

// sleep waits for a time, or until refresh is called, but at least for leastInterval.
func (k *Keys) sleep(ctx context.Context, pause time.Duration) bool {
	all := time.After(pause)
	if !task.Sleep(ctx, leastInterval) {
		return false
	}
	select {
	case <-all:
	case <-k.asked:
	case <-ctx.Done():
		return false
	}
	return true
}

// refresh makes Run read the keys soon. The issuer may have a new one.
func (k *Keys) refresh() { task.Nudge(k.asked) }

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

func (k *Keys) read(ctx context.Context) error {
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
	if !strings.Contains(k.from, "://") {
		return os.Open(k.from)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.from, http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := k.http.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("the answer is %s", resp.Status)
	}
	return resp.Body, nil
}

// parseKeys returns the public keys of a JWKS document. Keys of unknown types are left out.
func parseKeys(b []byte) ([]jose.JSONWebKey, error) {
	var doc struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal([]byte(strings.TrimPrefix(string(b), "\ufeff")), &doc); err != nil {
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
