package broker

import (
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/fence"
	"chronik/internal/objstore/staging"
)

// objectStore is the node's object store. All fields are nil if it has none.
type objectStore struct {
	bucket bucket.Bucket
	// requests counts the requests of bucket.
	requests *bucket.Counter
	// fence guards bucket, from addBackups on. A drill has none.
	fence *fence.Fence
}

func addObjectStore(n *node, meta *metadataState) (*objectStore, error) {
	opened, err := backup.OpenBucket(n.cfg.ObjectStore.URL, n.process.opt.FS)
	if err != nil {
		return nil, err
	}
	if opened == nil {
		return &objectStore{}, nil
	}
	if simulated := n.process.opt.Bucket; simulated != nil {
		opened = simulated
	}

	counted := bucket.Counted(staging.Guard(opened, meta.Image))
	n.addMetrics(counted.Collect)
	n.Go(meta.pruning(counted.Prune))
	return &objectStore{bucket: counted, requests: counted}, nil
}
