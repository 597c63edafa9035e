// Package bundle collects a debug bundle: a ZIP file with what a bug report needs from all nodes.
//
// The command asks each node itself, so it needs no majority, and older nodes give what they have. Each request has a
// time limit. One that fails is listed in the index, and the others go on.
//
// A bundle has only the answers that files.go lists. None of these routes reads records, the metadata of commits,
// credentials or memory. Their errors may cite URLs, so these are redacted here.
package bundle

import (
	"archive/zip"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/nodelog"
	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
)

// These bound the answers in memory, and the load on a node.
const (
	nodesAtOnce = 6
	filesAtOnce = 4
)

// Options of a bundle.
type Options struct {
	Cluster *api.Cluster
	// Version is that of the command.
	Version string
	// Timeout limits each request.
	Timeout time.Duration
	// Profile is the length of the profile of the processor. 0 leaves it out.
	Profile time.Duration
	// Get sends a GET request to the admin address of a node.
	Get func(ctx context.Context, n api.Node, target string) ([]byte, error)
	// Status returns the text of 'chronik status'.
	Status func(context.Context) ([]byte, error)
}

// Index is the file index.json.
type Index struct {
	Created   time.Time `json:"created"`
	Version   string    `json:"command_version"`
	ClusterID string    `json:"cluster_id"`
	Files     []string  `json:"files"`
	Missing   []Missing `json:"missing"`
	Clocks    []Clock   `json:"clocks"`
}

// Missing is a file that the bundle lacks.
type Missing struct {
	File   string `json:"file"`
	Reason string `json:"reason"`
}

// Clock compares the clock of a node with that of the command. The error is at most half of the round trip.
type Clock struct {
	Node        int32 `json:"node"`
	AheadMS     int64 `json:"ahead_ms"`
	RoundTripMS int64 `json:"round_trip_ms"`
}

// node is a node with what is known about its admin address.
type node struct {
	api.Node
	// silent is the reason why the address does not answer; nil if it does.
	silent error
	// failures counts its missing files.
	failures int
}

type collector struct {
	Options
	// reached has the nodes whose admin addresses answer.
	reached []*node

	mu    sync.Mutex
	zip   *zip.Writer
	index Index
	err   error // the first one of a write
}

// Write collects a bundle. Its only errors are those of w. If ctx ends, the bundle has the files so far.
func Write(ctx context.Context, w io.Writer, opt Options) (*Index, error) {
	c := &collector{Options: opt, zip: zip.NewWriter(w)}
	c.index = Index{Created: time.Now().UTC(), Version: opt.Version, ClusterID: opt.Cluster.ClusterID}
	nodes := task.Map(opt.Cluster.Nodes, func(n api.Node) *node {
		one := &node{Node: n}
		_, one.silent = c.get(ctx, "/healthz", one)
		return one
	})
	c.reached = slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n.silent != nil })
	each(nodes, nodesAtOnce, func(n *node) { c.addNode(ctx, n) })
	slices.SortStableFunc(c.reached, func(a, b *node) int { return cmp.Compare(a.failures, b.failures) })
	task.Run(ctx, c.addStatus, c.addCluster)

	slices.Sort(c.index.Files)
	slices.SortFunc(c.index.Missing, func(a, b Missing) int { return cmp.Compare(a.File, b.File) })
	slices.SortFunc(c.index.Clocks, func(a, b Clock) int { return cmp.Compare(a.Node, b.Node) })
	text, err := json.MarshalIndent(c.index, "", "  ")
	c.add("index.json", text, err)
	return &c.index, cmp.Or(c.err, c.zip.Close())
}

func each[T any](items []T, atOnce int, f func(T)) {
	_ = task.Each(len(items), atOnce, func(i int) error {
		f(items[i])
		return nil
	})
}

func (c *collector) addStatus(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	text, err := c.Status(ctx)
	c.add("status.txt", text, err)
}

func (c *collector) addCluster(ctx context.Context) {
	each(clusterFiles, filesAtOnce, func(f file) {
		text, err := c.get(ctx, f.target, c.reached...)
		c.add("cluster/"+f.name, text, err)
	})
}

// addNode measures the clock and the processor first, because the other requests would disturb that.
func (c *collector) addNode(ctx context.Context, n *node) {
	began := time.Now()
	text, err := c.fetch(ctx, n, programFile)
	c.noteClock(n, text, began)
	c.addOf(n, programFile, text, err)
	relayHangs := n.silent != nil && err != nil && time.Since(began) >= c.Timeout/2
	add := func(f file) {
		f.relayed = f.relayed && !relayHangs
		text, err := c.fetch(ctx, n, f)
		c.addOf(n, f, text, err)
	}
	if c.Profile > 0 {
		add(cpuProfileFile(c.Profile))
	}
	each(nodeFiles, filesAtOnce, add)
}

// fetch gets a file of a node, if need be through the others.
func (c *collector) fetch(ctx context.Context, n *node, f file) ([]byte, error) {
	if n.silent == nil {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout+f.takes)
		defer cancel()
		return c.Get(ctx, n.Node, f.target)
	}
	if f.relayed {
		if text, err := c.get(ctx, fmt.Sprintf("%s?node=%d", f.target, n.ID), c.reached...); err == nil {
			return text, nil
		}
	}
	return nil, n.silent
}

// get returns the first answer of the nodes, or the error of the first node. They share one time limit.
func (c *collector) get(ctx context.Context, target string, nodes ...*node) (_ []byte, first error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	for _, n := range nodes {
		text, err := c.Get(ctx, n.Node, target)
		if err == nil {
			return text, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, cmp.Or(first, errors.New("no node answers"))
}

func (c *collector) noteClock(n *node, answer []byte, asked time.Time) {
	took := time.Since(asked)
	var got struct{ Time time.Time }
	if json.Unmarshal(answer, &got) != nil {
		return
	}
	ahead := got.Time.Sub(asked.Add(took / 2))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index.Clocks = append(c.index.Clocks, Clock{n.ID, ahead.Milliseconds(), took.Milliseconds()})
}

func (c *collector) addOf(n *node, f file, content []byte, err error) {
	c.add(fmt.Sprintf("node-%d/%s", n.ID, f.name), content, err)
	if err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		n.failures++
	}
}

// add writes a file, or lists it as missing.
func (c *collector) add(name string, content []byte, missing error) {
	content = redacted(name, content)
	c.mu.Lock()
	defer c.mu.Unlock()
	if missing != nil {
		c.index.Missing = append(c.index.Missing, Missing{name, reasonOf(missing)})
		return
	}
	w, err := c.zip.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
	if err == nil {
		_, err = w.Write(content)
	}
	c.err = cmp.Or(c.err, err)
	c.index.Files = append(c.index.Files, name)
}

// If a line break is missing in the client file of a mirror, the error of a node of 0.10 cites the next setting.
var (
	passwordInJSON = regexp.MustCompile(`(?i)password *=(?:[^"\\]|\\.)*`)
	passwordInText = regexp.MustCompile(`(?i)password *=.*`)
)

func redacted(name string, content []byte) []byte {
	switch {
	case strings.HasSuffix(name, ".pprof"):
		return content
	case name == "status.txt":
		content = passwordInText.ReplaceAllLiteral(content, []byte(nodelog.Hidden))
	case strings.HasSuffix(name, ".json"):
		content = passwordInJSON.ReplaceAllLiteral(content, []byte(nodelog.Hidden))
	}
	return nodelog.RedactURLs(content)
}

func reasonOf(err error) string {
	switch {
	case adminapi.CodeOf(err) == adminapi.UnknownRoute:
		return "the node has an older release"
	case errors.Is(err, context.Canceled):
		return "the command was interrupted"
	}
	return fmt.Sprintf("%.500s", nodelog.RedactURLs([]byte(err.Error())))
}
