package devcluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/base/vfs"
	"chronik/internal/cli/devnode"
)

// ledger says which tests have caused the present faults, so that a test undoes only its own. It also has the
// injections, of which the nodes know only the single errors. It changes only under the lock of the cluster.
type ledger struct {
	Nodes      map[int]tests `json:"nodes,omitempty"`
	Injections []injection   `json:"injections,omitempty"`
	// Position is that of the last injected error.
	Position int `json:"position,omitempty"`
	// Disturbances counts the faults and restarts of nodes by named tests.
	Disturbances int `json:"disturbances,omitempty"`
}

// tests are names that the clients choose. A fault has several if several tests have caused it, or if the client cannot
// tell which one has. A fault without any belongs to all tests, and a request without any speaks for all.
type tests []string

// without returns the owners that a fault still has after a request of the callers has given it up.
func (t tests) without(callers tests) tests {
	return slices.DeleteFunc(slices.Clone(t), func(name string) bool {
		return len(callers) == 0 || slices.Contains(callers, name)
	})
}

// include reports whether a fault with these owners concerns the callers.
func (t tests) include(callers tests) bool { return len(t) == 0 || len(t.without(callers)) < len(t) }

// claim notes that the callers have given a node a fault.
func (l *ledger) claim(node int, callers tests) {
	if len(callers) > 0 {
		l.Nodes[node] = append(l.Nodes[node].without(callers), callers...)
		l.Disturbances++
	}
}

// release gives up the callers' faults of a node, and reports whether no other test has one there.
func (l *ledger) release(node int, callers tests) bool {
	if l.Nodes[node] = l.Nodes[node].without(callers); len(l.Nodes[node]) > 0 {
		return false
	}
	delete(l.Nodes, node)
	return true
}

// ledgerFile lies among the injected errors, so that it goes with them when a cluster starts.
func (c *Cluster) ledgerFile() string {
	return filepath.Join(c.dir, devnode.FailuresName, "ledger.json")
}

func (c *Cluster) readLedger() (*ledger, error) {
	l := &ledger{Nodes: map[int]tests{}}
	text, err := os.ReadFile(c.ledgerFile())
	if err == nil {
		err = codec.UnmarshalJSON(text, l)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("read the list of faults: %w", err)
	}
	return l, nil
}

// changeLedger stores what f changes, also if f then fails. The caller has the lock of the cluster.
func (c *Cluster) changeLedger(f func(*ledger) error) error {
	l, err := c.readLedger()
	if err != nil {
		return err
	}

	before, _ := json.Marshal(l) // all its fields have a JSON form
	err = f(l)
	after, _ := json.Marshal(l)
	if bytes.Equal(before, after) {
		return err
	}
	return errors.Join(err, os.MkdirAll(filepath.Dir(c.ledgerFile()), 0o700),
		vfs.ReplaceFile(c.ledgerFile(), append(after, '\n'), 0o644, nil))
}
