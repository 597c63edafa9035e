package layout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

// This file has the marks, by which the nodes find out whether they share the store. Package scheduler has the reasons.

// ErrNotShared reports that the running nodes do not use the same object store.
var ErrNotShared = errors.New("the nodes do not share this object store")

func (c *Cluster) marksDir() string { return c.id + "/" + nodesDir }

// WriteMark stores the mark of a node.
func (c *Cluster) WriteMark(ctx context.Context, node ident.NodeID) error {
	return c.b.Put(ctx, c.marksDir()+node.String(), []byte("node "+node.String()+"\n"))
}

// MarkDates returns the date of each node's mark.
func (c *Cluster) MarkDates(ctx context.Context) (map[ident.NodeID]time.Time, error) {
	dates := map[ident.NodeID]time.Time{}
	err := c.b.List(ctx, c.marksDir(), func(o bucket.Object) error {
		if n, ok := parseNode(strings.TrimPrefix(o.Name, c.marksDir())); ok {
			dates[n] = o.Modified
		}
		return nil
	})
	return dates, err
}

// CheckShared returns the running nodes that do not use the store, and ErrNotShared if they are too many. nodes has the
// registered nodes, with true for those that run. The node self has a mark, and so have those in dates.
func (c *Cluster) CheckShared(
	ctx context.Context, self ident.NodeID, nodes map[ident.NodeID]bool, dates map[ident.NodeID]time.Time,
) ([]ident.NodeID, error) {
	marked := markedIn(dates)
	marked[self] = true
	absent, shared := compareMarks(nodes, marked)
	if !shared {
		// Nodes of releases without marks have written claims.
		if err := c.addClaimants(ctx, marked); err != nil {
			return nil, err
		}
		absent, shared = compareMarks(nodes, marked)
	}
	if !shared {
		return absent, fmt.Errorf("%w: %s has nothing of %s", ErrNotShared, c.b, nodeList(absent))
	}
	return absent, nil
}

// compareMarks returns the running nodes without a mark. The store is shared if more nodes have a mark than lack one.
func compareMarks(nodes, marked map[ident.NodeID]bool) (absent []ident.NodeID, shared bool) {
	here := 0
	for n, running := range nodes {
		switch {
		case marked[n]:
			here++
		case running:
			absent = append(absent, n)
		}
	}
	slices.Sort(absent)
	return absent, here > len(absent)
}

// nodeList returns "node 2", or "nodes 2, 3".
func nodeList(ids []ident.NodeID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = id.String()
	}
	if len(ids) == 1 {
		return "node " + names[0]
	}
	return "nodes " + strings.Join(names, ", ")
}

// markedIn returns the nodes that have a mark in a listing.
func markedIn(dates map[ident.NodeID]time.Time) map[ident.NodeID]bool {
	nodes := map[ident.NodeID]bool{}
	for n := range dates {
		nodes[n] = true
	}
	return nodes
}

func parseNode(id string) (ident.NodeID, bool) {
	n, err := strconv.ParseInt(id, 10, 32)
	return ident.NodeID(n), err == nil && n > 0
}

// maxClaimGroups limits the groups in which addClaimants looks.
const maxClaimGroups = 64

// addClaimants adds the nodes whose claims are in the store.
func (c *Cluster) addClaimants(ctx context.Context, to map[ident.NodeID]bool) error {
	groups, err := c.RaftGroups(ctx)
	if err != nil {
		return err
	}
	for _, g := range groups[:min(len(groups), maxClaimGroups)] {
		err := c.claims(ctx, g, func(o bucket.Object, _ ident.Term) error {
			var b [32]byte
			n, err := c.b.ReadAt(ctx, o.Name, b[:], 0)
			if isUnreadable(err) {
				return nil // it may have been removed since it was listed
			}
			id, named := strings.CutPrefix(strings.TrimSpace(string(b[:n])), "node ")
			if node, ok := parseNode(id); named && ok {
				to[node] = true
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
