package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/schema/registry"
	"chronik/internal/schema/schemaclient"
)

func (e *exporter) schemas(ctx context.Context) error {
	rows, err := e.cluster.Topics(ctx)
	if err = cmp.Or(err, e.checkSeesAll(ctx)); err != nil {
		return err
	}
	if e.ownRegistry && !slices.ContainsFunc(rows, func(t adminapi.Topic) bool { return t.Topic == registry.Topic }) {
		e.top.add("schemas", mapping{})
		return nil
	}
	client, err := e.openRegistry()
	if err != nil {
		return err
	}
	contents, err := client.Contents(ctx)
	if err != nil {
		return err
	}
	own, versions := contents.Levels(), map[string][]*schemaclient.Schema{}
	if own[""] != levels[0] {
		e.top.add("compatibility", own[""])
	}
	delete(own, "")
	for _, s := range contents.Live() {
		versions[s.Subject] = append(versions[s.Subject], s)
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(own)), maps.Keys(versions))
	slices.Sort(names)
	var all mapping
	for _, name := range slices.Compact(names) {
		one, err := e.subject(name, own[name], versions)
		if err != nil {
			return err
		}
		all.add(name, one)
	}
	e.top.add("schemas", all)
	return nil
}

func (e *exporter) subject(name, level string, versions map[string][]*schemaclient.Schema) (all mapping, err error) {
	if level != "" {
		all.add("compatibility", level)
	}
	var list []*yaml.Node
	for _, s := range versions[name] {
		var one, references mapping
		for _, ref := range s.References {
			others := versions[ref.Target(name).Subject]
			at := slices.IndexFunc(others,
				func(other *schemaclient.Schema) bool { return other.Version == ref.Version })
			if at < 0 {
				return all, fmt.Errorf("%s refers to %s, which is deleted", s.Place(), ref.Target(name))
			}
			latest := ui.Either(strings.Contains(ref.Subject, ":"), ":latest", "") // the name may end like a version
			references.add(ref.Name, ref.Subject+ui.Either(len(others) > 1, fmt.Sprint(":", at+1), latest))
		}
		if len(s.Metadata)+len(s.RuleSet) > 0 {
			ui.Warn(e.log,
				fmt.Sprintf("the file lacks the metadata and rules of %s; 'chronik schema import' copies them",
					s.Place()))
		}
		one.add("format", strings.ToLower(string(s.Format())))
		if len(s.References) > 0 {
			one.add("references", references)
		}
		one.add("schema", s.Text)
		list = append(list, node(one))
	}
	if len(list) == 1 {
		all.content = append(all.content, list[0].Content...)
	} else if len(list) > 1 {
		all.add("versions", list)
	}
	return all, nil
}
