package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
)

// This file finds the consumers that read topics here, before new mirrored topics replace these topics.

// methodReaders asks a node which of the topics the members of its consumer groups read, by consumer group.
var methodReaders = peers.Method[[]string, map[string][]string]{Name: "mirror.readers", Timeout: reportTimeout}

func (o *operator) serveReaders(_ context.Context, topics []string) (map[string][]string, error) {
	all := map[string][]string{}
	for _, c := range o.opt.Coordinators.All() {
		maps.Copy(all, c.Readers(topics))
	}
	return all, nil
}

// warnOfReplacing names the consumer groups whose members read topics that the survey is about to replace.
func (o *operator) warnOfReplacing(ctx context.Context, s *survey) (warnings []string) {
	var names []string
	for i := range s.create {
		if s.create[i].Replaces != 0 {
			names = append(names, s.create[i].Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	var groups, topics []string
	var silent []ident.NodeID
	for _, r := range methodReaders.AskAll(ctx, o.opt.Self, names) {
		if r.Err != nil {
			silent = append(silent, r.Node)
		}
		for id, read := range r.Answer {
			groups, topics = append(groups, id), append(topics, read...)
		}
	}
	slices.Sort(groups)
	slices.Sort(topics)
	if len(groups) > 0 {
		warnings = append(warnings, "these consumer groups have members that read "+list(slices.Compact(topics))+
			" here: "+printable(strings.Join(groups, ", "))+". Stop them first: a running consumer keeps its "+
			"position, and may skip records of the new copy. If one runs during the change, stop it afterwards, and "+
			"set its offsets with 'chronik group reset'")
	}
	if len(silent) > 0 {
		warnings = append(warnings, fmt.Sprintf("the nodes %v do not name their consumer groups: stop all consumers "+
			"of %s first", silent, list(names)))
	}
	return warnings
}
