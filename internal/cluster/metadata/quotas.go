package metadata

import (
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
)

// Kafka's names of the parts of a quota's entity.
const (
	QuotaUser     = "user"
	QuotaClientID = "client-id"
	QuotaIP       = "ip"
)

// quotaLimits has the names of the limits. Whole limits are whole numbers.
var quotaLimits = map[string]struct{ ip, whole bool }{
	"producer_byte_rate":       {whole: true},
	"consumer_byte_rate":       {whole: true},
	"request_percentage":       {},
	"controller_mutation_rate": {},
	"connection_creation_rate": {ip: true, whole: true},
}

// AlterQuotas changes quotas. A limit that is null is removed. Result: *AlterQuotasResult.
type AlterQuotas struct {
	Quotas []QuotaChange `json:"quotas"`
}

// Kind implements Command.
func (*AlterQuotas) Kind() string { return "alter_quotas" }

// QuotaChange is the change of the limits of one entity.
type QuotaChange struct {
	Entity map[string]string   `json:"entity"`
	Limits map[string]*float64 `json:"limits"`
}

// AlterQuotasResult has the error of each refused QuotaChange, by its position.
type AlterQuotasResult struct {
	Errs map[int]*Error `json:"errs"`
}

func (w *work) alterQuotas(c *AlterQuotas) *AlterQuotasResult {
	next := *w.img.Security()
	next.Quotas = slices.Clone(next.Quotas)
	res := &AlterQuotasResult{Errs: map[int]*Error{}}
	for i := range c.Quotas {
		if err := next.alterQuota(&c.Quotas[i]); err != nil {
			res.Errs[i] = err
		}
	}
	if len(res.Errs) < len(c.Quotas) {
		w.setSecurity(&next, false)
	}
	return res
}

// alterQuota changes the limits of one entity. s.Quotas is a copy.
func (s *Security) alterQuota(c *QuotaChange) *Error {
	entity, err := checkEntity(c.Entity)
	if err != nil {
		return err
	}
	at, found := slices.BinarySearchFunc(s.Quotas, entity,
		func(q Quota, e map[string]string) int { return compareEntities(q.Entity, e) })
	limits := map[string]float64{}
	if found {
		maps.Copy(limits, s.Quotas[at].Limits)
	}
	_, ip := entity[QuotaIP]
	for _, name := range slices.Sorted(maps.Keys(c.Limits)) {
		if v := c.Limits[name]; v == nil {
			delete(limits, name)
		} else if err := checkLimit(ip, name, *v); err != nil {
			return err
		} else {
			limits[name] = *v
		}
	}
	switch {
	case found && len(limits) == 0:
		s.Quotas = slices.Delete(s.Quotas, at, at+1)
	case found:
		s.Quotas[at] = Quota{entity, limits}
	case len(limits) == 0: // there was nothing to remove
	case len(s.Quotas) >= MaxQuotas:
		return ErrTooMany.with("there are %d quotas already", len(s.Quotas))
	default:
		s.Quotas = slices.Insert(s.Quotas, at, Quota{entity, limits})
	}
	return nil
}

func checkLimit(ip bool, name string, value float64) *Error {
	l, known := quotaLimits[name]
	switch {
	case !known || l.ip != ip:
		return ErrInvalidRequest.with("there is no quota %q for this entity", name)
	case !(value > 0) || math.IsInf(value, 0):
		return ErrInvalidRequest.with("%s must be greater than 0", name)
	case l.whole && value != math.Trunc(value):
		return ErrInvalidRequest.with("%s must be a whole number", name)
	}
	return nil
}

// checkEntity returns the entity in the form in which it is stored.
func checkEntity(entity map[string]string) (map[string]string, *Error) {
	_, ip := entity[QuotaIP]
	if len(entity) == 0 || (ip && len(entity) > 1) {
		return nil, ErrInvalidRequest.with("a quota is for a user, a client id, both, or an IP address")
	}
	entity = maps.Clone(entity)
	for _, kind := range slices.Sorted(maps.Keys(entity)) {
		name := entity[kind]
		switch {
		case kind != QuotaUser && kind != QuotaClientID && kind != QuotaIP:
			return nil, ErrInvalidRequest.with("there is no quota for %q", kind)
		case name == "": // the default
		case kind == QuotaIP:
			a, err := netip.ParseAddr(name)
			if err != nil || a.Zone() != "" {
				return nil, ErrInvalidRequest.with("%q is not an IP address", name)
			}
			entity[kind] = a.Unmap().String()
		default:
			if err := checkName(kind, name); err != nil {
				return nil, err
			}
		}
	}
	return entity, nil
}

// compareEntities orders entities by user, client id and address. An entity without a part comes before one with it.
func compareEntities(a, b map[string]string) int {
	for _, kind := range []string{QuotaUser, QuotaClientID, QuotaIP} {
		x, inA := a[kind]
		y, inB := b[kind]
		switch {
		case !inA && inB:
			return -1
		case inA && !inB:
			return 1
		case x != y:
			return strings.Compare(x, y)
		}
	}
	return 0
}
