package registry

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/schema"
)

// This file has data contracts: the metadata and the rules of a version. Only clients execute them.

// versionProperty is the property of the metadata that has the number of its version.
const versionProperty = "confluent:version"

// rule is a rule of a data contract.
type rule struct {
	Name, Doc, Kind, Mode, Type string
	Tags                        []string
	Params                      fields
	Expr, OnSuccess, OnFailure  string
	Disabled                    bool
}

// ruleSet has the rules of a data contract.
type ruleSet struct {
	MigrationRules, DomainRules, EncodingRules []rule
	EnableAt                                   string
}

func (r ruleSet) all() []rule { return slices.Concat(r.MigrationRules, r.DomainRules, r.EncodingRules) }

func (d *definition) rules() (set ruleSet) {
	_ = json.Unmarshal(d.RuleSet, &set) // a part of another shape counts as absent
	return set
}

func (d *definition) hasContract() bool { return d.Metadata != nil || d.RuleSet != nil }

func (d *definition) hasRuleOfType(name string) bool {
	return slices.ContainsFunc(d.rules().all(), func(r rule) bool { return r.Type == name })
}

func (d *definition) encrypts() bool {
	return slices.ContainsFunc(d.rules().all(), func(r rule) bool {
		return strings.HasPrefix(r.Type, "ENCRYPT") && !r.Disabled
	})
}

// properties returns metadata.properties of a data contract.
func (d *definition) properties() fields {
	var metadata struct{ Properties fields }
	_ = json.Unmarshal(d.Metadata, &metadata) // without metadata there are none
	return metadata.Properties
}

// withNumber returns the definition with another versionProperty. With 0, it has none.
func (d *definition) withNumber(number int32) *definition {
	changed, metadata, properties := *d, fields{}, fields{}
	maps.Copy(properties, d.properties())
	if number == 0 && properties[versionProperty] == nil {
		return &changed
	}
	delete(properties, versionProperty)
	if number != 0 {
		properties[versionProperty] = marshal(strconv.Itoa(int(number)))
	}
	_ = json.Unmarshal(d.Metadata, &metadata) // without metadata it stays empty
	metadata["properties"] = marshal(properties)
	changed.Metadata = marshal(metadata)
	changed.dropEmpty()
	return &changed
}

// checkInherited refuses a registration whose draft has inherited a rule for encryption (rule G18). A serializer may take
// only the id from the answer, and would then write plaintext.
func (c *call) checkInherited(d *draft) error {
	if d.ownRules || d.onlyContract || !d.encrypts() || c.flag(schema.InheritEncryption) {
		return nil
	}
	return NotPermitted.Errorf("The subject %s has rules for encryption that the request lacks. A serializer gets them "+
		"with use.latest.version=true and auto.register.schemas=false. To add a version, send its ruleSet, or the "+
		"parameter %s=true", c.subject, schema.InheritEncryption)
}

// inherit gives a draft the text and the data contract of the latest version, as far as the request has none.
// Otherwise a client that knows no contracts would end the encryption of fields.
func (c *call) inherit(d draft, s *snapshot) (*draft, error) {
	live := s.selected(false)
	switch {
	case len(live) == 0 && d.Schema == "":
		return nil, invalidSchema.Errorf("Empty schema, and the subject %s has no version to take it from", s.name)
	case len(live) == 0, d.Schema != "" && !live[len(live)-1].contract:
		return &d, nil
	}
	last, err := c.definitionOf(live[len(live)-1])
	if err != nil {
		return nil, err
	}
	if d.Schema == "" {
		d.Schema, d.Type, d.References = last.Schema, last.Type, last.References
	} else if !s.configuresRules() {
		d.sent = new(d.definition)
	}
	if !d.ownMetadata {
		d.Metadata = last.Metadata
	}
	if !d.ownRules {
		d.RuleSet = last.RuleSet
	}
	return &d, nil
}

// configuresRules reports whether another registry has added rules to each schema of the subject. Its producers have
// got the versions with these rules, so they must not get an older version without them now.
func (s *snapshot) configuresRules() bool {
	config := s.effective()
	return essence(config["defaultRuleSet"]) != nil || essence(config["overrideRuleSet"]) != nil
}
