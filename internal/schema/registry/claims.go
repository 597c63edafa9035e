package registry

import (
	"cmp"
	"slices"

	"chronik/internal/schema"
)

// This file tells the nodes whether the schemas that records name are registered.

// ClaimsPath takes a POST with a list of Claim, and answers with a Verdict for each. Only nodes may ask.
const ClaimsPath = "/chronik/claims"

// Claim says that a schema is a version of a subject in the default context.
type Claim struct {
	// Subject is empty for any subject.
	Subject string `json:"subject"`
	ID      int32  `json:"id,omitempty"`
	// GUID replaces ID, unless it is empty.
	GUID string `json:"guid,omitempty"`
}

// Verdict is the answer to a Claim.
type Verdict struct {
	// Known: some subject has the schema. The other fields are set only if the claimed one has it.
	Known   bool   `json:"known"`
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	GUID    string `json:"guid,omitempty"`
	Deleted bool   `json:"deleted,omitempty"`
	// Opaque: the rules of its data contract change values so that they no longer fit the schema.
	Opaque bool `json:"opaque,omitempty"`
}

// Holds reports whether the claim is true.
func (v *Verdict) Holds() bool { return v.Subject != "" && !v.Deleted }

func judgeClaims(c *call) (any, error) {
	if !c.client.Local {
		return nil, Forbidden.Errorf("only the nodes of the cluster may send this request")
	}
	var claims []Claim
	if err := c.decodeBody(&claims); err != nil {
		return nil, err
	}
	byGUID := map[guid][]*version{}
	for _, claim := range claims {
		if g, err := parseGUID(claim.GUID); err == nil {
			byGUID[g] = nil
		}
	}
	c.view.findGUIDs(byGUID)
	verdicts := make([]Verdict, len(claims))
	for i, claim := range claims {
		users := c.view.usersOf(schema.DefaultContext, claim.ID)
		if claim.GUID != "" {
			g, err := parseGUID(claim.GUID)
			if err != nil {
				return nil, err
			}
			users = byGUID[g]
		}
		var err error
		if verdicts[i], err = c.judge(claim.Subject, users); err != nil {
			return nil, err
		}
	}
	return verdicts, nil
}

// judge looks for a subject among the versions that have a schema. It prefers a version that is not deleted.
func (c *call) judge(subject string, users []*version) (Verdict, error) {
	if subject != "" && len(users) > 0 {
		alias := c.view.snapshot(subject).config.text("alias")
		subject = schema.Qualify(schema.DefaultContext, cmp.Or(alias, subject))
	}
	var found *version
	for _, v := range users {
		if subject != "" && v.subject != subject {
			continue
		}
		if found == nil || found.deleted {
			found = v
		}
	}
	if found == nil {
		return Verdict{Known: len(users) > 0}, nil
	}
	verdict := Verdict{
		Known: true, Subject: found.subject, Version: found.number, GUID: found.guid.String(), Deleted: found.deleted,
	}
	if found.contract {
		d, err := c.definitionOf(found)
		if err != nil {
			return Verdict{}, err
		}
		verdict.Opaque = d.isOpaque()
	}
	return verdict, nil
}

// isOpaque reports whether values need not fit the schema. An encrypted field keeps its type. That is enough for Avro
// and Protobuf, but JSON Schema also has patterns and lengths.
func (d *definition) isOpaque() bool {
	if d.format() == schema.JSON && d.encrypts() {
		return true
	}
	return slices.ContainsFunc(d.rules().EncodingRules, func(r rule) bool { return !r.Disabled })
}

// findGUIDs fills in the versions of the default context that have these guids, in the order of the log. It looks at
// each version once.
func (w *view) findGUIDs(users map[guid][]*version) {
	if len(users) == 0 {
		return
	}
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, s := range w.subjects {
		for _, v := range s.versions {
			if list, wanted := users[v.guid]; wanted && schema.ContextOf(s.name) == schema.DefaultContext {
				users[v.guid] = append(list, v)
			}
		}
	}
	for _, list := range users {
		slices.SortFunc(list, func(a, b *version) int { return cmp.Compare(a.offset, b.offset) })
	}
}
