package metadata

import (
	"math"
	"sort"
	"time"
)

// UpgradeHoldClient is the client id whose quota stores the UpgradeHold. Release 0.6.1 accepts and keeps a quota, so
// the hold can be there before the first node is upgraded (ADR 55).
const UpgradeHoldClient = "__chronik_upgrade_hold"

// OldestHold is the oldest generation of entries at which a cluster can be held: that of release 0.6.1.
const OldestHold = QueueEntries

// The limits of the quota that store the fields of an UpgradeHold.
const (
	holdEntriesLimit = "producer_byte_rate"
	holdSinceLimit   = "consumer_byte_rate"
	holdLateLimit    = "request_percentage"
)

// UpgradeHold keeps all nodes from writing formats that an earlier release cannot read. Only an operator ends it.
type UpgradeHold struct {
	// Entries is the newest generation of entries that may be written.
	Entries int
	Since   time.Time
	// Late is set if some nodes had a newer release already.
	Late bool
}

// UpgradeHoldOf reads the limits of the quota of UpgradeHoldClient. Older nodes let clients store any numbers there.
func UpgradeHoldOf(limits map[string]float64) *UpgradeHold {
	return &UpgradeHold{
		Entries: max(OldestHold, int(min(limits[holdEntriesLimit], math.MaxInt32))),
		Since:   time.Unix(int64(min(limits[holdSinceLimit], math.MaxUint32)), 0).UTC(),
		Late:    limits[holdLateLimit] != 0,
	}
}

// AsQuota returns the change that stores h. For nil, it ends the hold.
func (h *UpgradeHold) AsQuota() QuotaChange {
	c := QuotaChange{Entity: holdEntity(), Limits: map[string]*float64{}}
	for name, limit := range quotaLimits {
		if !limit.ip {
			c.Limits[name] = nil
		}
	}
	if h == nil {
		return c
	}
	c.Limits[holdEntriesLimit] = new(float64(h.Entries))
	c.Limits[holdSinceLimit] = new(float64(max(1, h.Since.Unix())))
	if h.Late {
		c.Limits[holdLateLimit] = new(1.0)
	}
	return c
}

func holdEntity() map[string]string { return map[string]string{QuotaClientID: UpgradeHoldClient} }

// IsUpgradeHold reports whether the quota of an entity stores the UpgradeHold.
func IsUpgradeHold(entity map[string]string) bool {
	return len(entity) == 1 && entity[QuotaClientID] == UpgradeHoldClient
}

// UpgradeHold returns nil unless an operator holds the upgrade.
func (i *Image) UpgradeHold() *UpgradeHold {
	quotas := i.Security().Quotas
	at, found := sort.Find(len(quotas), func(k int) int { return compareEntities(holdEntity(), quotas[k].Entity) })
	if !found {
		return nil
	}
	return UpgradeHoldOf(quotas[at].Limits)
}

// LimitsClients reports whether there is a quota beside the UpgradeHold.
func (s *Security) LimitsClients() bool {
	if len(s.Quotas) == 1 {
		return !IsUpgradeHold(s.Quotas[0].Entity)
	}
	return len(s.Quotas) > 0
}

// HasNewestFormat reports whether the Image has content that the previous release cannot read.
func (i *Image) HasNewestFormat() bool { return i.version() == imageVersion }
