package layout

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

// This file has the id of the object store (rule S30). Package tiering decides when it is written.

const (
	// StoreObject is the name of the object with the id, within a cluster's folder.
	StoreObject = "store"
	// maxStoreID is the number of bytes that are read of the object.
	maxStoreID = 64
)

// StoreID returns the id in the cluster's folder, or "" if the folder has none.
func (c *Cluster) StoreID(ctx context.Context) (string, error) {
	var b [maxStoreID]byte
	n, err := c.b.ReadAt(ctx, c.id+"/"+StoreObject, b[:], 0)
	if errors.Is(err, bucket.ErrNotFound) {
		return "", nil
	}
	return strings.TrimSpace(string(b[:n])), err
}

// PutStoreID writes an id to the cluster's folder, unless the folder has one. It returns the id that is there now.
func (c *Cluster) PutStoreID(ctx context.Context, id string) (string, error) {
	err := c.b.PutIfAbsent(ctx, c.id+"/"+StoreObject, []byte(id+"\n"))
	if errors.Is(err, bucket.ErrExists) {
		return c.StoreID(ctx)
	}
	return id, err
}

// NewStoreID is PutStoreID with a random id, but only in a store that the nodes share. Otherwise a single node with a
// wrong URL could make its own store that of the cluster. nodes has the registered nodes, with true for those that run.
func (c *Cluster) NewStoreID(ctx context.Context, nodes map[ident.NodeID]bool) (string, error) {
	dates, err := c.MarkDates(ctx)
	if err != nil {
		return "", err
	}
	if absent, shared := compareMarks(nodes, markedIn(dates)); !shared {
		return "", fmt.Errorf("%w: %s has nothing of %s", ErrNotShared, c.b, nodeList(absent))
	}
	return c.PutStoreID(ctx, rand.Text())
}
