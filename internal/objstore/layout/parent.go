package layout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket"
)

// Parent names the cluster from which the cluster of a folder was restored or recovered, or the folder that it
// has left. Except for Branch, it serves only for advice.
type Parent struct {
	Cluster string `json:"cluster"`
	// At is the date of the restore or recovery, and BackupAt that of the restored state. A recovery has no BackupAt.
	At       time.Time `json:"at"`
	BackupAt time.Time `json:"backup_at,omitzero"`
	// Branch is set if Cluster is another folder of the same cluster id.
	Branch *metadata.Branch `json:"branch,omitempty"`
}

const (
	parentObject   = "parent"
	maxParentBytes = 128 << 10
	// maxParents bounds a chain of parents, which corruption could turn into a circle.
	maxParents = 100
)

// PutParent writes the parent to the cluster's folder. All nodes write the same bytes.
func (c *Cluster) PutParent(ctx context.Context, p Parent) error {
	b, err := json.Marshal(p)
	if err != nil {
		return err
	}
	if err := c.b.PutIfAbsent(ctx, c.id+"/"+parentObject, b); !errors.Is(err, bucket.ErrExists) {
		return err
	}
	return nil
}

func decodeParent(b []byte) (p Parent, err error) {
	if err = codec.UnmarshalJSON(b, &p); err == nil && !validCluster(p.Cluster) {
		err = errors.New("it names no cluster")
	}
	return p, err
}

// Parents returns the parent of the cluster, then the parent of that one, and so on. After an error it returns those
// that it has found.
func (c *Cluster) Parents(ctx context.Context) (all []Parent, _ error) {
	for id := c.id; len(all) < maxParents; {
		p, found, err := c.parent(ctx, id)
		if !found {
			return all, err
		}
		all, id = append(all, p), p.Cluster
	}
	return all, nil
}

// parent reads the parent of any folder in the store.
func (c *Cluster) parent(ctx context.Context, folder string) (_ Parent, found bool, _ error) {
	name, b := folder+"/"+parentObject, make([]byte, maxParentBytes)
	n, err := c.b.ReadAt(ctx, name, b, 0)
	if errors.Is(err, bucket.ErrNotFound) {
		return Parent{}, false, nil
	}
	if err != nil {
		return Parent{}, false, err
	}
	p, err := decodeParent(b[:n])
	if err != nil {
		return Parent{}, false, c.corrupt(name, "%v", err)
	}
	return p, true, nil
}

// EarlierFolder returns the advice for a restore of a time before the cluster was restored or recovered. The recovery
// points of that time are in the folder of a parent. It returns "" for a later time, or if no parent is known.
func (c *Cluster) EarlierFolder(ctx context.Context, t time.Time) (advice string) {
	parents, _ := c.Parents(ctx) // the caller has a more important error
	for _, p := range parents {
		if !t.Before(p.At) {
			break
		}
		advice = fmt.Sprintf("that time is before cluster %s was restored or recovered: use --cluster %s", c.id,
			p.Cluster)
		if p.Branch != nil {
			advice = "that time is before the cluster moved to a new folder: use --cluster " + ExactName(p.Cluster)
		}
	}
	return advice
}
