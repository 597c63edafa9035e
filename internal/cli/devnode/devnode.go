// Package devnode is the part of a node that takes faults. It exists only in a node that 'chronik dev' has started.
//
// 'chronik dev' names a file in the node's environment. The node listens on a free loopback port, and writes the State
// with a secret URL into this file. Only its owner can read it. The commands send each Request to this URL. The node
// writes its faults into the file before they begin, so the commands can read them while the node is frozen.
//
// No setting, flag or route leads here. Any other node has no such port, uses its connections directly, and
// never looks for Failures.
package devnode

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/vfs"
	"chronik/internal/server/broker"
)

// Variable names the file of the State. It does not begin with CHRONIK_, because it is no setting.
const Variable = "FAULTS_BY_CHRONIK_DEV"

// Faults are the faults of one node. The zero value has none.
type Faults struct {
	// Frozen is only a note here. The command stops the process.
	Frozen        bool  `json:"frozen"`
	CutOff        bool  `json:"cut_off"`
	CutOffClients bool  `json:"cut_off_clients"`
	DelayMs       int64 `json:"delay_ms"`
}

func (f Faults) delay() time.Duration { return time.Duration(f.DelayMs) * time.Millisecond }

// String names the faults in one word. It is empty if there are none.
func (f Faults) String() string {
	var names []string
	if f.Frozen {
		names = append(names, "frozen")
	}
	switch {
	case f.CutOffClients:
		names = append(names, "cut-off+clients")
	case f.CutOff:
		names = append(names, "cut-off")
	}
	if f.DelayMs > 0 {
		names = append(names, "slow+"+f.delay().String())
	}
	return strings.Join(names, ",")
}

// State is the content of a node's file.
type State struct {
	PID    int    `json:"pid"`
	URL    string `json:"url"`
	Faults Faults `json:"faults"`
}

// Request is a request to a node. With only a Subject, it asks who leads that.
type Request struct {
	Set            *Faults
	PauseBalancing time.Duration
	EndDemotion    bool
	Subject        broker.Subject
	MoveTo         int
}

// answer answers a Request.
type answer struct {
	broker.Leadership
	Error    string
	NotFound bool
}

// Ask sends a request to the node with this State. An error of the node keeps the mark api.ErrNotFound.
func (s State) Ask(ctx context.Context, r Request) (broker.Leadership, error) {
	var a answer
	body, _ := json.Marshal(r) // all its fields have a JSON form
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL, bytes.NewReader(body))
	if err != nil {
		return a.Leadership, err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return a.Leadership, errors.Unwrap(err) // the text of err has the secret
	}
	defer func() { _ = resp.Body.Close() }()
	err = json.NewDecoder(resp.Body).Decode(&a)
	switch {
	case a.NotFound:
		err = api.Errorf(api.ErrNotFound, "%s", a.Error)
	case a.Error != "":
		err = errors.New(a.Error)
	}
	return a.Leadership, err
}

// node answers the requests.
type node struct {
	network
	broker *broker.Broker
	log    *slog.Logger
	file   string

	mu    sync.Mutex
	state State
}

// Start is broker.Start. If 'chronik dev' has started this process, the node also takes faults until ctx ends. Then its
// faults end, so that it can hand over its leaderships and stop at once.
func Start(ctx context.Context, opt broker.Options) (*broker.Broker, error) {
	n := &node{log: opt.Log, file: os.Getenv(Variable)}
	if n.file == "" {
		return broker.Start(ctx, opt)
	}
	opt.MayMove = true // a kept directory gets new ports
	path := "/" + rand.Text()
	l, err := n.listen(path) // first, so that the file exists when the node is ready
	if err != nil {
		n.log.Warn("the node takes no faults", "err", err) // for example on a full disk
		return broker.Start(ctx, opt)
	}
	opt.Net, opt.Inject = n.forBroker(opt.Config), FailuresOf(filepath.Dir(n.file)).take
	if n.broker, err = broker.Start(ctx, opt); err != nil {
		_ = l.Close()
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("POST "+path, n)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = server.Serve(l) }() // after an error, the commands say that the node does not answer
	context.AfterFunc(ctx, func() {
		_ = server.Close()
		n.faults.Store(&Faults{})
	})
	return n.broker, nil
}

// listen opens the port for requests, and writes the file.
func (n *node) listen(path string) (net.Listener, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	n.state = State{PID: os.Getpid(), URL: "http://" + l.Addr().String() + path}
	if err := n.set(Faults{}); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// ServeHTTP answers a Request.
func (n *node) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	var r Request
	var a answer
	err := json.NewDecoder(req.Body).Decode(&r)
	switch {
	case err != nil:
	case r.Set != nil:
		if err = n.set(*r.Set); err == nil {
			n.log.Warn("faults set by 'chronik dev'", "faults", cmp.Or(r.Set.String(), "none"))
		}
	case r.PauseBalancing > 0:
		n.broker.PauseBalancing(r.PauseBalancing)
	case r.EndDemotion:
		n.broker.EndDemotion()
	case r.MoveTo > 0:
		err = n.broker.MoveLeader(req.Context(), r.Subject, r.MoveTo)
	default:
		a.Leadership, err = n.broker.Leadership(r.Subject)
	}
	if err != nil {
		a.Error, a.NotFound = err.Error(), errors.Is(err, api.ErrNotFound)
	}
	_ = json.NewEncoder(w).Encode(a) // an error means that the command has given up
}

// set replaces the node's faults, first in the file.
func (n *node) set(f Faults) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.state.Faults = f
	text, _ := json.Marshal(n.state) // all its fields have a JSON form
	if err := vfs.ReplaceFile(n.file, text, 0o600, nil); err != nil {
		return err
	}
	n.faults.Store(&f)
	return nil
}
