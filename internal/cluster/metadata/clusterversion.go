package metadata

import (
	"fmt"
	"slices"
	"sort"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

// ClusterVersion is the stored cluster version with its hold. It is zero in the metadata of releases before 0.8,
// where a hold is a quota.
type ClusterVersion struct {
	Version feature.Version `json:"version"`
	// HeldSince is the wall-clock time at which the hold began, in Unix seconds. It is 0 without a hold.
	HeldSince int64 `json:"held_since,omitempty"`
	// Late is feature.Hold.Late.
	Late bool `json:"late,omitempty"`
}

// HeldAt returns the ClusterVersion that stores a hold.
func HeldAt(h *feature.Hold) ClusterVersion {
	return ClusterVersion{Version: h.Version, HeldSince: max(1, h.Since.Unix()), Late: h.Late}
}

func (v ClusterVersion) hold() *feature.Hold {
	if v.HeldSince == 0 {
		return nil
	}
	return &feature.Hold{Version: v.Version, Since: time.Unix(v.HeldSince, 0).UTC(), Late: v.Late}
}

// checkStored reports a value that no command can have stored.
func (v ClusterVersion) checkStored() error {
	if v.Version < feature.FirstStored {
		return fmt.Errorf("cluster version %d", v.Version)
	}
	return nil
}

// SetClusterVersion replaces the cluster version and its hold. Result: nil.
//
// No cluster version can allow this command, because it is the one that raises the version. Its proposer asks each
// node for its release instead.
type SetClusterVersion struct {
	// A version below feature.FirstStored needs a hold. Only earlier releases propose one.
	ClusterVersion
	// Nodes have confirmed that they support the version. A raise is refused if the cluster has a further node.
	Nodes []ident.NodeID `json:"nodes"`
	// Automatic is set if no operator has asked. The command then only raises the version, and ends no hold.
	Automatic bool `json:"automatic,omitempty"`
}

// Kind implements Command.
func (*SetClusterVersion) Kind() string { return "set_cluster_version" }

func (w *work) setClusterVersion(c *SetClusterVersion) *Error {
	raises := c.Version > w.img.ClusterVersion.Version
	unasked := slices.DeleteFunc(w.img.Nodes(), func(n ident.NodeID) bool { return slices.Contains(c.Nodes, n) })
	switch {
	case c.Version < feature.V061 || (c.Version < feature.FirstStored && c.HeldSince == 0):
		return ErrBadCommand.with("cluster version %d cannot be stored", c.Version)
	case c.Automatic && (!raises || w.img.UpgradeHold() != nil):
		return nil // an operator was faster
	case raises && len(unasked) > 0:
		return ErrInvalidRequest.with("nodes %v have joined meanwhile, and their release is not known", unasked)
	}
	if err := c.Version.CheckDowngrade(downgraded{w}); err != nil {
		return ErrInvalidRequest.with("%v", err)
	}

	// The hold has one place at a time: the quota, or the stored version.
	stored, asQuota := c.ClusterVersion, (*feature.Hold)(nil)
	if c.Version < feature.FirstStored {
		stored, asQuota = ClusterVersion{}, c.hold()
	}
	if asQuota != nil || w.img.quotaHold() != nil {
		if err := w.alterQuotas(HoldAsQuota(asQuota)).Errs[0]; err != nil {
			return err
		}
	}
	w.img.ClusterVersion = stored
	c.Version.Downgrade(downgraded{w})
	return nil
}

// downgraded implements feature.Metadata.
type downgraded struct{ w *work }

func (d downgraded) IncompletePartitions() int { return d.w.img.incompletePartitions() }

func (d downgraded) HasGroupACLs() bool {
	d.w.prepareRules()
	return d.w.img.Security().Rules.HasGroups()
}

func (d downgraded) DropSettings() { d.w.dropSettings() }

func (d downgraded) DropSchedulingSetting() { d.w.dropSchedulingSetting() }

func (d downgraded) DropClusterSettings() { d.w.img.stored = storedSettings{} }

func (d downgraded) HasMovedFolder() bool { return d.w.img.Fence.Folder != "" }

func (d downgraded) IsStaging() bool { return d.w.img.IsStaging() }

func (d downgraded) DropFence() { d.w.img.Fence = Fence{} }

// Nodes returns all nodes that read the metadata, in order: the registered ones, and founders that are still starting.
func (i *Image) Nodes() (nodes []ident.NodeID) {
	for _, b := range i.Brokers() {
		nodes = append(nodes, b.Node)
	}
	if i.Meta != nil {
		for _, r := range i.Meta.Replicas {
			if !r.Lost {
				nodes = append(nodes, r.Node)
			}
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// UpgradeHold returns nil unless an operator holds the upgrade.
func (i *Image) UpgradeHold() *feature.Hold {
	if hold := i.quotaHold(); hold != nil {
		return hold
	}
	return i.ClusterVersion.hold()
}

// HoldAsQuota returns the command that stores a hold below feature.FirstStored. For nil, it ends that hold.
func HoldAsQuota(h *feature.Hold) *AlterQuotas {
	return &AlterQuotas{Quotas: []QuotaChange{{Entity: holdEntity(), Limits: h.QuotaLimits()}}}
}

func holdEntity() map[string]string { return map[string]string{QuotaClientID: feature.HoldClientID} }

// IsUpgradeHold reports whether the quota of an entity stores a hold.
func IsUpgradeHold(entity map[string]string) bool {
	return len(entity) == 1 && entity[QuotaClientID] == feature.HoldClientID
}

func (i *Image) quotaHold() *feature.Hold {
	quotas := i.Security().Quotas
	at, found := sort.Find(len(quotas), func(k int) int { return compareEntities(holdEntity(), quotas[k].Entity) })
	if !found {
		return nil
	}
	return feature.HoldFromQuota(quotas[at].Limits)
}

// LimitsClients reports whether there is a quota that stores no hold.
func (s *Security) LimitsClients() bool {
	if len(s.Quotas) == 1 {
		return !IsUpgradeHold(s.Quotas[0].Entity)
	}
	return len(s.Quotas) > 0
}
