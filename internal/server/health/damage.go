package health

import (
	"fmt"
	"strings"
	"syscall"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
)

// damagedAdvice returns the advice about a replica that has stopped for this reason.
func damagedAdvice(reason string) string {
	const replaced = "the cluster replaces it by itself; "
	because := func(err error) bool { return strings.Contains(reason, err.Error()) }
	switch {
	case because(codec.ErrNewer):
		return "its data is intact: " + codec.ErrNewer.Error()
	case because(syscall.EMFILE):
		return replaced + "raise the node's limit of open files"
	case because(syscall.ENOMEM):
		return replaced + "give the node more memory"
	case because(syscall.ENOSPC):
		return replaced + "free space on the node's disk"
	}
	return replaced + "check the disk"
}

// damageNotes names the nodes that found damaged data recently. The replicas were replaced, but the disk may fail soon.
func damageNotes(answers []Answer) []api.Problem {
	var out []api.Problem
	for _, a := range answers {
		if a.State == nil || a.State.Replicas.Damage == "" {
			continue
		}
		node := a.State.Replicas.Node
		out = append(out, api.Problem{
			Kind: DiskDamage, Level: api.LevelNote, Nodes: []int32{node},
			Text:   fmt.Sprintf("node %d found damaged data on its disk, %s", node, a.State.Replicas.Damage),
			Advice: "check the disk; 'chronik verify' compares the replicas",
		})
	}
	return out
}
