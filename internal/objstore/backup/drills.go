package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/vfs"
)

// drillsFile is in the data directory (docs/internals/formats/objstore.md).
const drillsFile = "drills.json"

// keptDrills is the content of drillsFile.
type keptDrills struct {
	Cluster string `json:"cluster"`
	api.Drills
}

// loadDrills reads drillsFile. A file of another cluster counts as none.
func (b *Service) loadDrills() {
	var kept keptDrills
	data, err := vfs.ReadFile(b.opt.FS, path.Join(b.opt.Config.Node.DataDir, drillsFile), 64<<10)
	if err == nil {
		err = json.Unmarshal(data, &kept)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.opt.Log.Warn("the results of earlier drills cannot be read", "file", drillsFile, "err", err)
	}
	if err != nil || kept.Cluster != b.opt.DataDir.ClusterID() {
		kept = keptDrills{}
	}
	b.drills.Store(&kept.Drills)
}

// NoteDrill implements admin.Source. The result is durable before it is shown.
func (b *Service) NoteDrill(restore time.Duration, problem string) (api.Drills, error) {
	switch {
	case b.opt.Bucket == nil:
		return api.Drills{}, fmt.Errorf("%w: object_store.url is empty", api.ErrNoObjectStore)
	case b.drills.Load() == nil:
		return api.Drills{}, fmt.Errorf("the node is starting: %w", api.ErrUnavailable)
	}
	b.noting.Lock()
	defer b.noting.Unlock()
	d, now := *b.drills.Load(), b.opt.Wall().UTC()
	if problem == "" {
		d.LastGood, d.RestoreSeconds = now, restore.Seconds()
	} else {
		d.LastFailed, d.Problem = now, fmt.Sprintf("%.500s", problem)
	}
	data, err := json.Marshal(keptDrills{b.opt.DataDir.ClusterID(), d})
	if err == nil {
		err = vfs.WriteFileSync(b.opt.FS, path.Join(b.opt.Config.Node.DataDir, drillsFile), append(data, '\n'))
	}
	if err == nil {
		b.drills.Store(&d)
	}
	return d, err
}
