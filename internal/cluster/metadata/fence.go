package metadata

import (
	"cmp"
	"crypto/rand"
	"errors"
	"maps"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

// maxTokenID bounds the random texts of a Token, and MaxSeen the folders in a Branch.
const (
	maxTokenID = 64
	MaxSeen    = 1000
)

// Fence says to which folder of the object store this history of the cluster writes (decision 64). It is zero until the
// first write under feature.Fencing.
type Fence struct {
	// Folder is empty for the folder that has the name of the cluster id. Otherwise Branch is set.
	Folder string  `json:"folder,omitempty"`
	Branch *Branch `json:"branch,omitempty"`
	// Token is the newest fencing token. The store may still lack it.
	Token Token `json:"token"`
	// Index is that of the entry with the token.
	Index ident.Index `json:"index"`
}

// Token is a fencing token. Of two histories that draw the same number, only one can store its token.
type Token struct {
	Number uint64 `json:"number"`
	// ID is random.
	ID string `json:"id"`
	// Run is the ID of the first token after the last start of the whole cluster.
	Run string `json:"run"`
}

// NewToken returns a token with a random id. Without a run, it begins one.
func NewToken(number uint64, run string) Token {
	id := rand.Text()
	return Token{Number: number, ID: id, Run: cmp.Or(run, id)}
}

// unconfirmedID is the ID of a token that is never stored. With it, the cluster gives up its folder and waits for the
// operator (decision 69). It needs no new format: release 0.10 finds the folder's token foreign, as it should.
const unconfirmedID = "unconfirmed"

// IsUnconfirmed reports whether the cluster is a copy or was put back, and the operator has not said which.
func (f Fence) IsUnconfirmed() bool { return f.Token.ID == unconfirmedID }

// Suspend returns the command that makes the cluster unconfirmed.
func (f Fence) Suspend() *AdvanceFence {
	t := Token{Number: max(f.Token.Number, 1), ID: unconfirmedID, Run: cmp.Or(f.Token.Run, unconfirmedID)}
	return &AdvanceFence{After: f.Index, Token: t}
}

// Resume returns the command that confirms a cluster without an object store. One with a store moves to a new folder.
func (f Fence) Resume() *AdvanceFence {
	return &AdvanceFence{After: f.Index, Token: NewToken(f.Token.Number, f.LastRun())}
}

// LastRun returns the run of the last token that the cluster has drawn, "" if there is none.
func (f Fence) LastRun() string {
	if f.Token.Run == unconfirmedID {
		return ""
	}
	return f.Token.Run
}

// Branch describes why a history has left its folder to another one.
type Branch struct {
	// From is that folder, and At the date in Unix milliseconds.
	From string `json:"from"`
	At   int64  `json:"at"`
	// Run is that of the history's last token there.
	Run string `json:"run,omitempty"`
	// Seen has the number of the newest token in each folder of the cluster, before it was asked for a new one.
	Seen map[string]uint64 `json:"seen,omitempty"`
	// Copy is set if the writer of From has answered, and has run since before the two histories parted. Only release
	// 0.10 moves in that case.
	Copy bool `json:"copy,omitempty"`
	// Ousted is set if this history was running when a copy of it took the folder.
	Ousted bool `json:"ousted,omitempty"`
}

// Folder returns the name of the cluster's folder in the object store.
func (i *Image) Folder() string { return cmp.Or(i.Fence.Folder, i.ClusterID) }

func (f Fence) check() error {
	t, b := f.Token, f.Branch
	switch {
	case t.Number == 0 || t.ID == "" || t.Run == "" || max(len(t.ID), len(t.Run)) > maxTokenID:
		return errors.New("the fencing token lacks its number or an id, or an id is too long")
	case b == nil && f.Folder == "":
		return nil
	case b == nil || len(b.Run) > maxTokenID || len(b.Seen) > MaxSeen:
		return errors.New("the description of the branch is missing or too long")
	}

	folders := append(slices.Collect(maps.Keys(b.Seen)), f.Folder, b.From)
	if slices.ContainsFunc(folders, func(name string) bool { return !isClusterID(name) }) {
		return errors.New("the branch has an invalid name of a folder")
	}
	return nil
}

// AdvanceFence replaces the Fence, unless another command has done that first. With a Branch, the cluster moves to a
// new folder. No result.
type AdvanceFence struct {
	// After is the Index of the Fence that the proposer has compared with the store.
	After ident.Index `json:"after"`
	Token Token       `json:"token"`
	// Folder and Branch are set only for a move.
	Folder string  `json:"folder,omitempty"`
	Branch *Branch `json:"branch,omitempty"`
}

// Kind implements Command.
func (*AdvanceFence) Kind() string { return "advance_fence" }

func (w *work) advanceFence(c *AdvanceFence) *Error {
	next := Fence{Folder: c.Folder, Branch: c.Branch, Token: c.Token, Index: w.img.Index}
	if err := next.check(); err != nil {
		return ErrBadCommand.with("%v", err)
	}
	if !w.img.ClusterVersion.Version.Supports(feature.Fencing) {
		return ErrNotUpgraded.with("the cluster version was lowered meanwhile")
	}

	have := w.img.Fence
	switch {
	case c.After != have.Index:
		return nil // the proposer finds the token of the other command
	case c.Branch == nil:
		next.Folder, next.Branch = have.Folder, have.Branch
	case w.img.Tiers.StoreID != "":
		w.img.Tiers.Ancestors = append([]string{w.img.Folder()}, w.img.Tiers.Ancestors...)
	}
	w.img.Fence = next
	return nil
}
