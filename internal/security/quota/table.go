package quota

import (
	"slices"

	"chronik/internal/base/api"
)

// Kinds of entities.
const (
	User     = "user"
	ClientID = "client-id"
	IP       = "ip"
)

// Names of limits.
const (
	ProducerBytes = "producer_byte_rate"       // bytes of Produce requests a second
	ConsumerBytes = "consumer_byte_rate"       // bytes of records in Fetch responses a second
	Requests      = "request_percentage"       // working time: 100 is one core
	Mutations     = "controller_mutation_rate" // partitions created and deleted a second
	Connections   = "connection_creation_rate" // connections of an address a second
)

// Quota is the limits of an entity. The name "" means each name without limits of its own.
type Quota struct {
	Entity map[string]string
	Limits map[string]float64
}

// Table finds the limit of a client. It never changes.
type Table struct{ limits map[entity]float64 }

// entity is an entity with one of its limits.
type entity struct {
	limit                 string
	user, client, ip      string
	hasUser, hasCl, hasIP bool
}

// New returns the Table of these quotas.
func New(quotas []Quota) *Table {
	t := &Table{limits: map[entity]float64{}}
	for _, q := range quotas {
		e := entity{}
		e.user, e.hasUser = q.Entity[User]
		e.client, e.hasCl = q.Entity[ClientID]
		e.ip, e.hasIP = q.Entity[IP]
		for name, rate := range q.Limits {
			e.limit = name
			t.limits[e] = rate
		}
	}
	return t
}

// Owner is the client, or the group of clients, that shares a bucket.
type Owner struct {
	limit            string
	user, client, ip string
}

// Find returns the limit of a client, and its owner. The first of these entities that has the limit counts: user and
// client id, user and any client id, user, any user and client id, any user and any client id, any user, client id, any
// client id.
func (t *Table) Find(user, client, limit string) (rate float64, o Owner, ok bool) {
	_, rate, o, ok = t.find(user, client, limit)
	return rate, o, ok
}

// find is Find, with the entity that has the limit.
func (t *Table) find(user, client, limit string) (_ entity, rate float64, o Owner, ok bool) {
	both, byUser, byClient := Owner{limit: limit, user: user, client: client}, Owner{
		limit: limit,
		user:  user,
	}, Owner{limit: limit, client: client}
	for _, c := range [...]struct {
		entity
		Owner
	}{
		{entity{user: user, client: client, hasUser: true, hasCl: true}, both},
		{entity{user: user, hasUser: true, hasCl: true}, both},
		{entity{user: user, hasUser: true}, byUser},
		{entity{client: client, hasUser: true, hasCl: true}, both},
		{entity{hasUser: true, hasCl: true}, both},
		{entity{hasUser: true}, byUser},
		{entity{client: client, hasCl: true}, byClient},
		{entity{hasCl: true}, byClient},
	} {
		c.entity.limit = limit
		if rate, ok = t.limits[c.entity]; ok {
			return c.entity, rate, c.Owner, true
		}
	}
	return entity{}, 0, Owner{}, false
}

// FindIP returns the limit of connections from an address.
func (t *Table) FindIP(ip string) (rate float64, o Owner, ok bool) {
	_, rate, ok = t.findIP(ip)
	return rate, Owner{limit: Connections, ip: ip}, ok
}

func (t *Table) findIP(ip string) (e entity, rate float64, ok bool) {
	e = entity{limit: Connections, ip: ip, hasIP: true}
	if rate, ok = t.limits[e]; !ok {
		e.ip = ""
		rate, ok = t.limits[e]
	}
	return e, rate, ok
}

// Effective returns the quotas that apply to a client, each with only the limits that it decides. It is never nil.
func (t *Table) Effective(c Client) []api.Quota {
	all := []api.Quota{}
	add := func(e entity, rate float64) {
		q := api.Quota{User: shown(e.user, e.hasUser), ClientID: shown(e.client, e.hasCl), IP: shown(e.ip, e.hasIP)}
		i := slices.IndexFunc(all, q.SameClients)
		if i < 0 {
			q.Limits = map[string]float64{}
			i, all = len(all), append(all, q)
		}
		all[i].Limits[e.limit] = rate
	}

	for _, limit := range []string{ProducerBytes, ConsumerBytes, Requests, Mutations} {
		if e, rate, _, ok := t.find(c.User, c.ID, limit); ok {
			add(e, rate)
		}
	}
	if e, rate, ok := t.findIP(c.IP); ok {
		add(e, rate)
	}
	return all
}

// shown returns a name of an entity as an api.Quota has it.
func shown(name string, has bool) string {
	if has && name == "" {
		return "*"
	}
	return name
}

// findClient is Find or FindIP, as the limit requires. A nil Table has no limits.
func (t *Table) findClient(c Client, limit string) (rate float64, o Owner, ok bool) {
	switch {
	case t == nil:
		return 0, Owner{}, false
	case limit == Connections:
		return t.FindIP(c.IP)
	}
	return t.Find(c.User, c.ID, limit)
}
