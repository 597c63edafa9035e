package layout

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cluster/metadata"
)

// This file finds the histories of a cluster id, and the one that a restore chooses (decision 64).
//
// The first history has the folder <cluster id>, and each later one <cluster id>.h<random>. As a name in a command,
// the cluster id stands for the chosen history, and <cluster id>.first for the first one.

const firstSuffix = ".first"

// NewFolder returns the name of a new folder for a history of the cluster.
func NewFolder(cluster string) string {
	var b [3]byte
	_, _ = rand.Read(b[:]) // never fails since Go 1.24
	return fmt.Sprintf("%s.h%x", cluster, b)
}

// isFolderSuffix accepts only the suffixes of NewFolder, so that a folder such as <cluster id>.old is no history.
func isFolderSuffix(suffix string) bool {
	digits, ok := strings.CutPrefix(suffix, "h")
	return ok && len(digits) == 6 && strings.Trim(digits, "0123456789abcdef") == ""
}

// ClusterOf returns the cluster id in the name of a folder or of a history.
func ClusterOf(name string) string {
	id, _, _ := strings.Cut(name, ".")
	return id
}

// FolderOf returns the folder of the history with an exact name.
func FolderOf(name string) string { return strings.TrimSuffix(name, firstSuffix) }

// ExactName returns the name that stands for the history in a folder, whichever others there are.
func ExactName(folder string) string {
	if ClusterOf(folder) == folder {
		return folder + firstSuffix
	}
	return folder
}

// NameAmong returns the shortest name that stands for the history in one of these folders.
func NameAmong(folders []string, folder string) string {
	if slices.ContainsFunc(folders, func(f string) bool { return f != folder && ClusterOf(f) == ClusterOf(folder) }) {
		return ExactName(folder)
	}
	return folder
}

// History is a folder of a cluster.
type History struct {
	Folder string
	// Last is its newest fencing token.
	Last metadata.Token
	// Branch is nil for the first history.
	Branch *metadata.Branch
	// Begun is the store's date of the branch, and Marked that of the newest mark of a node.
	Begun, Marked time.Time
}

// markSlack is the time in which the nodes of a cluster that has moved may still write marks into the old folder.
const markSlack = time.Minute

// Histories has all folders of one cluster id.
type Histories []History

// FoldersOf returns the folders of a cluster id.
func (a *Store) FoldersOf(ctx context.Context, cluster string) ([]string, error) {
	return a.folders(ctx, func(name string) bool { return validCluster(name) && ClusterOf(name) == cluster })
}

// Histories reads the facts of some folders.
func (a *Store) Histories(ctx context.Context, folders []string) (Histories, error) {
	all := make(Histories, len(folders))
	for i, folder := range folders {
		c := &Cluster{b: a.b, id: folder}
		tokens, err := c.Tokens(ctx, 0)
		if err != nil {
			return nil, err
		}
		marks, err := c.MarkDates(ctx)
		if err != nil {
			return nil, err
		}
		all[i] = History{Folder: folder, Last: tokens.Last, Begun: tokens.begun}
		if len(marks) > 0 {
			all[i].Marked = slices.MaxFunc(slices.Collect(maps.Values(marks)), time.Time.Compare)
		}
		if ClusterOf(folder) == folder {
			continue
		}

		// Without its description, a history replaces no other one.
		p, _, err := c.parent(ctx, folder)
		if err != nil && !IsCorruption(err) && !isUnreadable(err) {
			return nil, err
		}
		all[i].Branch = p.Branch
	}
	return all, nil
}

// Standings returns the standing of each folder (rules Z8 and Z9).
func (all Histories) Standings() map[string]string {
	out := map[string]string{}
	var left []string
	for _, h := range all {
		switch {
		case slices.ContainsFunc(all, h.isCopyOf):
			out[h.Folder] = api.HistoryCopy
		case slices.ContainsFunc(all, h.isUndoneBy):
			out[h.Folder] = api.HistoryUndone
		default:
			out[h.Folder], left = api.HistoryRival, append(left, h.Folder)
		}
	}
	if len(left) == 1 {
		out[left[0]] = api.HistoryChosen
	}
	return out
}

func (h History) isUndoneBy(other History) bool {
	if other.Branch == nil {
		return false
	}
	// If they shared no run, h may be an original below cluster version 17. Only its marks show that it goes on.
	if other.Branch.Run == "" && h.Marked.After(other.Begun.Add(markSlack)) {
		return false
	}
	seen, asked := other.Branch.Seen[h.Folder]
	return asked && h.Last.Number <= seen
}

func (h History) isCopyOf(other History) bool {
	b := h.Branch
	return other.WasOustedFrom(h.Folder) || (b != nil && b.From == other.Folder && (b.Copy || other.HasRunThrough(b)))
}

// WasOustedFrom reports whether the history was running when a copy took a folder from it.
func (h History) WasOustedFrom(folder string) bool {
	return h.Branch != nil && h.Branch.Ousted && h.Branch.From == folder
}

// HasRunThrough reports whether the history has answered the knock of a branch, and has run since before they parted.
func (h History) HasRunThrough(b *metadata.Branch) bool {
	seen, asked := b.Seen[h.Folder]
	return asked && h.Last.Number > seen && b.Run != "" && h.Last.Run == b.Run
}

// Resolve returns the folder that a name in a command stands for. It need not have any backups.
func (a *Store) Resolve(ctx context.Context, name string) (*Cluster, error) {
	c, err := a.Cluster(name)
	if err != nil {
		return nil, err
	}
	folders, err := a.FoldersOf(ctx, ClusterOf(name))
	if err != nil {
		return nil, err
	}

	switch {
	case ClusterOf(name) != name || len(folders) == 0:
	case len(folders) == 1:
		c.id = folders[0]
	default:
		c.id, err = a.chosenOf(ctx, folders)
		if err != nil {
			return nil, err
		}
	}
	c.name = NameAmong(folders, c.id)
	return c, nil
}

func (a *Store) chosenOf(ctx context.Context, folders []string) (string, error) {
	all, err := a.Histories(ctx, folders)
	if err != nil {
		return "", err
	}
	for folder, s := range all.Standings() {
		if s == api.HistoryChosen {
			return folder, nil
		}
	}
	return "", SeveralHistories(folders)
}

// SeveralHistories returns the refusal of a cluster id that has these folders.
func SeveralHistories(folders []string) error {
	names := make([]string, len(folders))
	for i, folder := range folders {
		names[i] = ExactName(folder)
	}
	return hint.With(fmt.Errorf("cluster %s has several histories, because a copy or a snapshot of its disks has run: %s",
		ClusterOf(folders[0]), strings.Join(names, ", ")), "name one in --cluster; 'chronik backup list' shows them")
}
