package kafka

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// AlterClientQuotas: versions 0 and 1.
//
//	v1  flexible

func alterClientQuotas(
	h *securityRequests, ctx context.Context, r *wire.Request, req *kmsg.AlterClientQuotasRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterClientQuotasResponse)
	resp.Entries = make([]kmsg.AlterClientQuotasResponseEntry, len(req.Entries))
	cmd := &metadata.AlterQuotas{}
	errs, at := make([]error, len(req.Entries)), make([]int, len(req.Entries)) // position in cmd.Quotas
	denied := h.authorizeCluster(r)
	for i := range req.Entries {
		change, err := quotaChangeOf(&req.Entries[i])
		errs[i] = cmp.Or(denied, err)
		if errs[i] == nil {
			at[i] = len(cmd.Quotas)
			cmd.Quotas = append(cmd.Quotas, change)
		}
	}
	altered := &metadata.AlterQuotasResult{}
	var failed error
	if len(cmd.Quotas) > 0 {
		ctx, cancel := context.WithTimeout(ctx, adminTimeout)
		defer cancel()
		altered, failed = submitOrTry[metadata.AlterQuotasResult](ctx, h.commands, r.Client(), cmd, req.ValidateOnly)
	}
	for i := range resp.Entries {
		e := &resp.Entries[i]
		for _, part := range req.Entries[i].Entity {
			e.Entity = append(e.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: part.Type, Name: part.Name})
		}
		switch {
		case errs[i] != nil:
		case failed != nil:
			errs[i] = failed
		case altered.Errs[at[i]] != nil:
			errs[i] = altered.Errs[at[i]]
		}
		e.ErrorCode, e.ErrorMessage = h.code(r.Key, errs[i]), message(errs[i])
	}
	return resp
}

func quotaChangeOf(e *kmsg.AlterClientQuotasRequestEntry) (metadata.QuotaChange, error) {
	c := metadata.QuotaChange{Entity: map[string]string{}, Limits: map[string]*float64{}}
	for _, part := range e.Entity {
		if _, twice := c.Entity[part.Type]; twice {
			return c, failf(kerr.InvalidRequest, "the entity has %s more than once", part.Type)
		}
		if part.Name != nil && *part.Name == "" {
			return c, failf(kerr.InvalidRequest, "the name of the %s is empty", part.Type)
		}
		c.Entity[part.Type] = orEmpty(part.Name)
	}
	if metadata.IsUpgradeHold(c.Entity) {
		return c, failf(kerr.InvalidRequest, "the client id %s is reserved for 'chronik cluster upgrade'",
			feature.HoldClientID)
	}
	for i := range e.Ops {
		op := &e.Ops[i]
		if _, twice := c.Limits[op.Key]; twice {
			return c, failf(kerr.InvalidRequest, "%s is given more than once", op.Key)
		}
		c.Limits[op.Key] = nil
		if op.Remove {
			continue
		}
		if math.IsNaN(op.Value) || math.IsInf(op.Value, 0) { // a command cannot encode them
			return c, failf(kerr.InvalidRequest, "%s must be a finite number", op.Key)
		}
		c.Limits[op.Key] = &op.Value
	}
	return c, nil
}

// describeChange names the entity and its new limits.
func describeChange(c *metadata.QuotaChange) string {
	text := fmt.Sprint(c.Entity)
	for name, value := range c.Limits {
		if value == nil {
			text += " without " + name
		} else {
			text += fmt.Sprintf(" %s=%v", name, *value)
		}
	}
	return text
}
