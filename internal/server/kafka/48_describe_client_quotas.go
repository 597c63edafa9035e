package kafka

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// DescribeClientQuotas: versions 0 and 1.
//
//	v1  flexible

func describeClientQuotas(
	h *securityRequests, ctx context.Context, r *wire.Request, req *kmsg.DescribeClientQuotasRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	err := checkQuotaFilter(req)
	if err == nil {
		err = h.authorizeCluster(r)
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, adminTimeout)
		defer cancel()
		err = h.cluster.ReadMetadata(ctx) // another node may have changed the quotas just before
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
		return resp // the entries are null
	}
	resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	for _, q := range h.cluster.Image().Security().Quotas {
		if !selectsQuota(req, q.Entity) || metadata.IsUpgradeHold(q.Entity) {
			continue
		}
		var e kmsg.DescribeClientQuotasResponseEntry
		for _, kind := range slices.Sorted(maps.Keys(q.Entity)) {
			e.Entity = append(e.Entity,
				kmsg.DescribeClientQuotasResponseEntryEntity{Type: kind, Name: orNil(q.Entity[kind])})
		}
		for _, name := range slices.Sorted(maps.Keys(q.Limits)) {
			e.Values = append(e.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: name, Value: q.Limits[name]})
		}
		resp.Entries = append(resp.Entries, e)
	}
	return resp
}

func checkQuotaFilter(req *kmsg.DescribeClientQuotasRequest) error {
	seen := map[string]bool{}
	for _, c := range req.Components {
		switch {
		case c.EntityType != metadata.QuotaUser && c.EntityType != metadata.QuotaClientID &&
			c.EntityType != metadata.QuotaIP:
			return failf(kerr.UnsupportedVersion, "there are no quotas for %q", c.EntityType)
		case seen[c.EntityType]:
			return failf(kerr.InvalidRequest, "the filter has %s more than once", c.EntityType)
		case c.MatchType == kmsg.QuotasMatchTypeExact && c.Match == nil, c.MatchType != kmsg.QuotasMatchTypeExact &&
			c.Match != nil:
			return failf(kerr.InvalidRequest, "a name belongs to an exact match of %s, and only there", c.EntityType)
		case c.MatchType < kmsg.QuotasMatchTypeExact || c.MatchType > kmsg.QuotasMatchTypeAny:
			return failf(kerr.InvalidRequest, "unknown match type %d", c.MatchType)
		}
		seen[c.EntityType] = true
	}
	if seen[metadata.QuotaIP] && len(seen) > 1 {
		return failf(kerr.InvalidRequest, "quotas for IP addresses have no user and no client id")
	}
	return nil
}

// selectsQuota reports whether the request is about an entity. Strict: the entity has no other parts than those of the
// filter.
func selectsQuota(req *kmsg.DescribeClientQuotasRequest, entity map[string]string) bool {
	for _, c := range req.Components {
		name, ok := entity[c.EntityType]
		switch {
		case !ok:
			return false
		case c.MatchType == kmsg.QuotasMatchTypeExact && (name == "" || name != *c.Match):
			return false
		case c.MatchType == kmsg.QuotasMatchTypeDefault && name != "":
			return false
		}
	}
	return !req.Strict || len(entity) == len(req.Components)
}
