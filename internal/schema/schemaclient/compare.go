package schemaclient

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"chronik/internal/schema"
)

// Compare returns one sentence for each difference between two registries. The layout of a text does not count.
func Compare(ctx context.Context, a, b *Contents) []string {
	differences := missing(ctx, a, b)
	for _, p := range b.subjectVersions() {
		if a.versions[p] == nil {
			differences = append(differences, fmt.Sprintf("%s is missing at %s", p, a.url))
		}
	}
	for _, owner := range slices.Sorted(maps.Keys(b.settings)) {
		for _, name := range changedSettings(b, a, owner) {
			if a.settings[owner][name] == nil {
				differences = append(differences, settingDifference(a, b, owner, name))
			}
		}
	}
	return differences
}

// missing describes each version and setting of a that b lacks or has in another form.
func missing(ctx context.Context, a, b *Contents) []string {
	differences := []string{}
	for _, p := range a.subjectVersions() {
		text := fmt.Sprintf("%s is missing at %s", p, b.url)
		if b.versions[p] != nil {
			text = cmp.Or(versionDifference(ctx, a, b, p), deletionDifference(a, b, p), deletionDifference(b, a, p))
		}
		if text != "" {
			differences = append(differences, text)
		}
	}
	for _, owner := range slices.Sorted(maps.Keys(a.settings)) {
		for _, name := range changedSettings(a, b, owner) {
			differences = append(differences, settingDifference(a, b, owner, name))
		}
	}
	return differences
}

// versionDifference describes how a version that both registries have differs. It is empty if the version is the same.
func versionDifference(ctx context.Context, a, b *Contents, p SubjectVersion) string {
	x, y := a.versions[p], b.versions[p]
	if x.ID != y.ID {
		return fmt.Sprintf("%s has the id %d at %s, and %d at %s", p, x.ID, a.url, y.ID, b.url)
	}
	if part := differentPart(ctx, a, b, x.Schema, y.Schema); part != "" {
		return fmt.Sprintf("%s has %s at %s than at %s", p, part, a.url, b.url)
	}
	return ""
}

func deletionDifference(a, b *Contents, p SubjectVersion) string {
	if a.versions[p].deleted && !b.versions[p].deleted {
		return fmt.Sprintf("%s is soft-deleted at %s, and not at %s", p, a.url, b.url)
	}
	return ""
}

// differentPart names the first part in which the schema x of a differs from the schema y of b.
func differentPart(ctx context.Context, a, b *Contents, x, y *Schema) string {
	switch {
	case x.Format() != y.Format():
		return "another format"
	case !maps.Equal(targets(x), targets(y)):
		return "other references"
	case !sameJSON(x.Metadata, y.Metadata) || !sameJSON(x.RuleSet, y.RuleSet):
		return "other metadata or rules"
	case x.Text == y.Text:
		return ""
	}
	first, err := Load(ctx, a, x)
	if err != nil {
		return "another text"
	}
	second, err := Load(ctx, b, y)
	if err != nil || !sameText(first, second) {
		return "another text"
	}
	return ""
}

func sameText(x, y schema.Schema) bool {
	return x.Text() == y.Text() || x.Normalized() == y.Normalized()
}

// targets returns the references of a schema by name.
func targets(s *Schema) map[string]SubjectVersion {
	all := map[string]SubjectVersion{}
	for _, ref := range s.References {
		all[ref.Name] = ref.Target(s.Subject)
	}
	return all
}

// sameJSON compares two values. A missing one equals null.
func sameJSON(x, y json.RawMessage) bool {
	var first, second any
	_, _ = json.Unmarshal(x, &first), json.Unmarshal(y, &second) // only a missing value fails
	return reflect.DeepEqual(first, second)
}

// changedSettings returns the names of the settings that a subject has in a, and not with the same value in b.
// Some registries show inherited values beside the own ones, so only the level must be the subject's own in both.
func changedSettings(a, b *Contents, owner string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a.settings[owner])), func(name string) bool {
		if name == Level.field {
			return reflect.DeepEqual(a.settings[owner][name], b.settings[owner][name])
		}
		return reflect.DeepEqual(a.inForce(owner, name), b.inForce(owner, name))
	})
}

func settingDifference(a, b *Contents, owner, name string) string {
	value := func(all *Contents) string {
		if all.settings[owner][name] == nil {
			return "not set"
		}
		text, _ := json.Marshal(all.settings[owner][name]) // it was read from JSON
		return string(text)
	}
	return Printable(fmt.Sprintf("%s of %s is %s at %s, and %s at %s", name, ownerName(owner), value(a), a.url,
		value(b), b.url))
}

func ownerName(owner string) string { return cmp.Or(Printable(owner), "the registry") }
