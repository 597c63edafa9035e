package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/security/quota"
)

// Quotas lists all quotas.
func (c *Cluster) Quotas(ctx context.Context) ([]api.Quota, error) {
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, c.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("quotas: %w", err)
	}
	list := []api.Quota{}
	for _, e := range resp.Entries {
		q := api.Quota{Limits: map[string]float64{}}
		names := quotaNames(&q)
		for _, part := range e.Entity {
			if name := names[part.Type]; name != nil {
				*name = *cmp.Or(part.Name, new("*"))
			}
		}
		for _, v := range e.Values {
			q.Limits[v.Key] = v.Value
		}
		list = append(list, q)
	}
	return list, nil
}

// AlterQuota sets the limits of the clients that q names, and removes others. With dryRun, the cluster only checks that.
func (c *Cluster) AlterQuota(ctx context.Context, q *api.Quota, remove []string, dryRun bool) error {
	entry := kmsg.NewAlterClientQuotasRequestEntry()
	for typ, name := range quotaNames(q) {
		one := kmsg.AlterClientQuotasRequestEntryEntity{Type: typ, Name: name}
		if *name == "*" {
			one.Name = nil
		}
		if *name != "" {
			entry.Entity = append(entry.Entity, one)
		}
	}
	for limit, value := range q.Limits {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: limit, Value: value})
	}
	for _, limit := range remove {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: limit, Remove: true})
	}
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = append(req.Entries, entry)
	req.ValidateOnly = dryRun
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	for _, e := range resp.Entries {
		if err := kafkaerr.FromCode("quota", e.ErrorCode, e.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}

// ParseLimit reads the value of a limit: a size with an optional "/s", or a number with an optional "%".
func ParseLimit(name, text string) (n float64, err error) {
	if name == quota.ProducerBytes || name == quota.ConsumerBytes {
		var size config.Size
		size, err = config.ParseSize(strings.TrimSuffix(text, "/s"))
		n = float64(size)
	} else if n, err = strconv.ParseFloat(strings.TrimSuffix(text, "%"), 64); err != nil || math.IsInf(n, 0) {
		err = errors.New("want a number")
	}
	if err == nil && !(n > 0) {
		err = errors.New("want more than 0")
	}
	return n, err
}

// ListQuotas returns the quotas of any cluster. The error has a text for users.
func ListQuotas(ctx context.Context, client *kgo.Client) ([]api.Quota, error) {
	quotas, err := New(client, nil).Quotas(ctx)
	return quotas, kafkaerr.ForUsers(err)
}

// quotaNames returns the fields that name the clients, by their types in Kafka.
func quotaNames(q *api.Quota) map[string]*string {
	return map[string]*string{quota.User: &q.User, quota.ClientID: &q.ClientID, quota.IP: &q.IP}
}
