package apply

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"chronik/internal/schema"
	"chronik/internal/schema/schemaclient"
)

// describe adds to a change how a new version differs from the one before it. before are the earlier new versions.
func (s *subjectPlan) describe(ctx context.Context, c *change, v *version, numbers []int32, before []*version) error {
	latest := numbers[len(numbers)-1]
	old, err1 := s.ByVersion(ctx, schemaclient.SubjectVersion{Subject: s.name, Version: latest})
	now, err2 := s.registry.InForce(ctx, schemaclient.Level, s.name)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	if len(before) > 0 {
		old = &before[len(before)-1].Schema
	}
	c.set("after version", latest)
	count := len(c.Fields)
	c.compare(s.outline(ctx, old), s.outline(ctx, &v.Schema))
	if len(c.Fields) == count {
		c.set("differs in", "the order, the layout or the references")
	}
	if s.level == now || (s.level == "" && s.subjects[schemaclient.ContextOf(s.name)] == nil) {
		return nil // the file keeps the level, and the version fits it
	}
	reasons, err := s.conflicts(ctx, v, now, numbers, before)
	if len(reasons) > 0 {
		c.Warnings = []string{fmt.Sprintf("the schema does not fit the current compatibility level %s: %s", now,
			schemaclient.Printable(reasons[0]))}
	}
	return err
}

// outline returns the values of a schema by their places in it.
func (s *subjectPlan) outline(ctx context.Context, one *schemaclient.Schema) map[string]string {
	text, values := one.Text, map[string]string{}
	if parsed, err := schemaclient.Load(ctx, s.finder, one); err == nil { // another registry may hold an invalid one
		text = parsed.Text()
	}
	if one.Format() != schema.Protobuf {
		outlineJSON(values, "schema", []byte(text))
		return values
	}
	var blocks []string
	for line := range strings.Lines(text) {
		line = schemaclient.Printable(strings.TrimSpace(line))
		name, value, _ := strings.Cut(strings.TrimRight(line, " ;{"), " = ")
		if line == "}" {
			blocks = blocks[:max(0, len(blocks)-1)]
		} else if name != "" {
			values[strings.Join(append(blocks, name), ", ")] = cmp.Or(value, "declared")
		}
		if strings.HasSuffix(line, "{") {
			blocks = append(blocks, name)
		}
	}
	return values
}

// outlineJSON adds the values below a path. An object in a list is known by its name, if it has one.
func outlineJSON(values map[string]string, path string, text json.RawMessage) {
	var object map[string]json.RawMessage
	var list []json.RawMessage
	switch {
	case json.Unmarshal(text, &object) == nil && len(object) > 0:
		for key, value := range object {
			if key != "name" || !strings.HasSuffix(path, "."+strings.Trim(string(value), `"`)) {
				outlineJSON(values, path+"."+key, value)
			}
		}
	case json.Unmarshal(text, &list) == nil && bytes.Contains(text, []byte("{")):
		for i, member := range list {
			var named struct{ Name string }
			_ = json.Unmarshal(member, &named) // the others are known by their positions
			outlineJSON(values, path+"."+cmp.Or(named.Name, strconv.Itoa(i)), member)
		}
	default:
		values[schemaclient.Printable(path)] = schemaclient.Printable(string(text))
	}
}
