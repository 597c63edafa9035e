//go:build integration

package deploy

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// rollout watches the real controller of StatefulSets. It plays the kubelet, which says whether a pod is ready.
type rollout struct {
	*tools
	// uids has the last known UID of each pod. A pod that the controller replaces gets a new one.
	uids map[string]string
}

// wantNew waits until the controller has seen the newest StatefulSet, and has created exactly these pods.
func (r *rollout) wantNew(want ...string) {
	r.t.Helper()
	until(r.t, func() error {
		generations := r.run("kubectl", "get", "statefulset/chronik",
			"-o=jsonpath={.metadata.generation} {.status.observedGeneration}")
		if newest, seen, _ := strings.Cut(generations, " "); newest != seen {
			return fmt.Errorf("the controller has seen generation %s of %s", seen, newest)
		}
		uids := map[string]string{}
		var created []string
		for pod := range strings.FieldsSeq(r.run("kubectl", "get", "pods",
			"-o=jsonpath={range .items[*]}{.metadata.name}={.metadata.uid} {end}")) {
			name, uid, _ := strings.Cut(pod, "=")
			uids[name] = uid
			if r.uids[name] == uid {
				continue
			}
			if !slices.Contains(want, name) {
				r.t.Fatalf("the controller has replaced %s, want only %v", name, want)
			}
			created = append(created, name)
		}
		if len(uids) != 3 || len(created) != len(want) {
			return fmt.Errorf("of %d pods, %v are new, want %v", len(uids), created, want)
		}
		maps.Copy(r.uids, uids)
		return nil
	})
}

// TestAPIServerRollout: an upgrade stops no second node while one is down, and the manual's repairs work.
func TestAPIServerRollout(t *testing.T) {
	r := &rollout{tools: newTools(t), uids: map[string]string{}}
	r.startAPIServer()
	r.serve("kube-controller-manager", "--kubeconfig="+filepath.Join(r.home, "kubeconfig"),
		"--controllers=statefulset", "--leader-elect=false", "--secure-port=0")
	const one, two, three = "chronik-1", "chronik-2", "chronik-3"
	r.run("helm", "install", "chronik", chart)
	r.wantNew(one, two, three)
	r.setReady("True", two, three)

	r.refused(upgrade("--set=memory=4Gi")...)
	r.wantNew()

	// The pod that is down gets more memory first, and then the others follow.
	r.run("helm", upgrade("--set=memory=4Gi,updateStrategy=OnDelete")...)
	r.wantNew()
	r.run("kubectl", "delete", "pod", one)
	r.wantNew(one)
	if got := r.run("kubectl", "get", "pod", one, "-o=jsonpath={..limits.memory}"); got != "4Gi" {
		t.Errorf("the repaired pod has %s of memory", got)
	}
	r.refused(upgrade("--set=memory=4Gi")...)
	r.setReady("True", one)
	r.run("helm", upgrade("--set=memory=4Gi")...)
	for _, pod := range []string{three, two} {
		r.wantNew(pod)
		r.setReady("True", pod)
	}

	// A wrong value stops only the first pod, and can be corrected.
	r.run("helm", upgrade("--set=settings.topic.retention=3 days")...)
	r.wantNew(three)
	r.run("helm", upgrade("--set=settings.topic.retention=3d")...)
	for _, pod := range []string{three, two, one} {
		r.wantNew(pod)
		r.setReady("True", pod)
	}
}
