package operate

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/security/quota"
)

// QuotaClients names the clients of a quota.
func QuotaClients(q *api.Quota) string {
	var parts []string
	if q.User != "" {
		parts = append(parts, "user "+q.User)
	}
	if q.ClientID != "" {
		parts = append(parts, "client id "+q.ClientID)
	}
	if q.IP != "" {
		parts = append(parts, "address "+q.IP)
	}
	return strings.Join(parts, ", ")
}

// fewBytes is the limit below which its unit was probably forgotten.
const fewBytes = 1000

// libraryID matches the default client ids of librdkafka, franz-go, Sarama, KafkaJS, Java, kafka-python and aiokafka.
var libraryID = regexp.MustCompile(
	`^(rdkafka|kgo|sarama|kafkajs|producer-\d+|consumer-(.+-)?\d+|(kafka-python|aiokafka)-(producer-\d+|\d.*))$`)

// SharedIDWarning returns a warning if the client id of a quota is the default of a library, or else "".
func SharedIDWarning(q *api.Quota) string {
	if !libraryID.MatchString(q.ClientID) {
		return ""
	}
	whose := ""
	if q.User != "" {
		whose = " of the user"
	}
	return fmt.Sprintf("%q is a library's default client id: all applications%s with this id share the quota and "+
		"are slowed; give the heavy one its own client.id, and set the quota for that", q.ClientID, whose)
}

// QuotaWarnings returns the effects of a new quota that its author may not expect. others are the quotas beside it.
func QuotaWarnings(q *api.Quota, others []api.Quota) (all []string) {
	if q.IP != "" {
		all = append(all, "this limits all clients at that address, also this command. If it locks you out, run "+
			"'chronik quota delete' on another host, or on a node with --local DIR")
	}
	if text := SharedIDWarning(q); text != "" {
		all = append(all, text)
	}
	for _, name := range []string{q.User, q.ClientID} {
		if name != "*" && strings.Contains(name, "*") {
			all = append(all, fmt.Sprintf("a quota takes no pattern: it is only for the exact name %q", name))
		}
	}
	for _, limit := range []string{quota.ProducerBytes, quota.ConsumerBytes} {
		if n, set := q.Limits[limit]; set && n < fewBytes {
			all = append(all, fmt.Sprintf("%s is only %.0f B a second; a size can have a unit, as in 5MB", limit, n))
		}
	}
	return append(all, precedenceWarnings(q, others)...)
}

// precedenceWarnings names the quotas that hide q, and those that q hides. It leaves out what is usually meant: a
// default that has exceptions, and a new exception.
func precedenceWarnings(q *api.Quota, others []api.Quota) []string {
	var total, partial []string
	for _, other := range others {
		winner, loser, limits := contest(q, &other)
		if len(limits) == 0 {
			continue
		}

		text := fmt.Sprintf("the quota of %s takes precedence over that of %s, whose limit on %s has no effect",
			QuotaClients(winner), QuotaClients(loser), strings.Join(limits, " and "))
		both, advice := commonClients(winner, loser), ""
		if exactName(loser.ClientID) != exactName(winner.ClientID) && exactName(loser.ClientID) != "" {
			advice = "; to limit this client id, set the quota for " +
				QuotaClients(&api.Quota{User: winner.User, ClientID: loser.ClientID})
		}
		switch {
		case both.User == exactName(loser.User) && both.ClientID == exactName(loser.ClientID):
			total = append(total, text+advice)
		case advice != "" || (loser == q && q.User != "*" && q.ClientID != "*"):
			partial = append(partial, text+" for "+QuotaClients(both)+advice)
		}
	}
	return limitWarnings(append(total, partial...))
}

// contest returns the limits that two quotas both have for some client, and which of them applies to it.
func contest(a, b *api.Quota) (winner, loser *api.Quota, limits []string) {
	both := commonClients(a, b)
	if both == nil || a.SameClients(*b) {
		return nil, nil, nil
	}

	for _, applied := range quotasFor(both, *a, *b) {
		for name := range applied.Limits {
			if a.Limits[name] == 0 || b.Limits[name] == 0 {
				continue
			}
			winner, loser, limits = a, b, append(limits, name)
			if b.SameClients(applied) {
				winner, loser = b, a
			}
		}
	}
	slices.Sort(limits)
	return winner, loser, limits
}

// commonClients returns the exact names of the clients that both quotas match. It is nil if there are none, and for
// addresses, among which a name always precedes the default.
func commonClients(a, b *api.Quota) *api.Quota {
	differ := func(x, y string) bool { return exactName(x) != "" && exactName(y) != "" && x != y }
	if a.IP+b.IP != "" || differ(a.User, b.User) || differ(a.ClientID, b.ClientID) {
		return nil
	}
	return &api.Quota{
		User:     cmp.Or(exactName(a.User), exactName(b.User)),
		ClientID: cmp.Or(exactName(a.ClientID), exactName(b.ClientID)),
	}
}

// exactName returns a name in a quota, or "" if it matches all.
func exactName(name string) string {
	if name == "*" {
		return ""
	}
	return name
}

// quotasFor returns those of the quotas that a node would apply to a client with the exact names of q, and with other
// names that no quota has.
func quotasFor(q *api.Quota, quotas ...api.Quota) []api.Quota {
	var all []quota.Quota
	for _, one := range quotas {
		entity := map[string]string{}
		for typ, name := range quotaNames(&one) {
			if *name != "" {
				entity[typ] = exactName(*name)
			}
		}
		all = append(all, quota.Quota{Entity: entity, Limits: one.Limits})
	}
	return quota.New(all).Effective(quota.Client{User: cmp.Or(q.User, "*"), ID: cmp.Or(q.ClientID, "*"), IP: q.IP})
}

// SetQuota sets limits of the clients that q names, and returns the QuotaWarnings.
func (c *Cluster) SetQuota(ctx context.Context, q *api.Quota, dryRun bool) (warnings []string, _ error) {
	others, err := c.Quotas(ctx) // afterwards, the new quota may throttle this client
	warnings = QuotaWarnings(q, others)
	if err != nil {
		warnings = append(warnings, "it is unknown whether another quota takes precedence: "+kafkaerr.Text(err))
	}

	if err := c.AlterQuota(ctx, q, nil, dryRun); err != nil {
		return nil, err
	}
	return warnings, nil
}

// DeleteQuota removes limits of the clients that q names. absent is true if they are known to have had no quota.
// remaining has the other quotas that are known to limit them.
func (c *Cluster) DeleteQuota(ctx context.Context, q *api.Quota, limits []string,
) (absent bool, remaining []api.Quota, _ error) {
	all, err := c.Quotas(ctx)
	absent = err == nil && !slices.ContainsFunc(all, q.SameClients)
	all = slices.DeleteFunc(all, func(o api.Quota) bool { return q.SameClients(o) || (o.IP == "") != (q.IP == "") })
	return absent, quotasFor(q, all...), c.AlterQuota(ctx, q, limits, false)
}
