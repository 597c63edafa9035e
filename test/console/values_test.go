package console

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/security/acl"
	"chronik/internal/server/operate"
)

// TestValues compares the values that the console knows with those that the server sends.
func TestValues(t *testing.T) {
	t.Parallel()
	securities := regexp.MustCompile("`admin.security` . `open` . `(.*?)` \\|").FindStringSubmatch(config.Reference())
	want := map[string][]string{
		"levels":     {api.LevelError, api.LevelWarning, api.LevelNote},
		"diskStates": {api.DiskOK, api.DiskNearlyFull, api.DiskFull},
		"nodeStates": {api.NodeUp, api.NodeStarting, api.NodeUnreachable, api.NodeUnknown},
		"groupStates": names(group.Empty, group.PreparingRebalance, group.CompletingRebalance, group.Stable,
			group.Dead, "Assigning", "Reconciling"),
		"groupKinds":        {operate.KindClassic, operate.KindConsumer, operate.KindShare},
		"transactionStates": slices.Collect(maps.Values(operate.TransactionStates)),
		"configSources":     slices.Collect(maps.Values(operate.ConfigSources)),
		"permissions":       {acl.Allow.String(), acl.Deny.String()},
		"patterns":          {acl.Literal.String(), acl.Prefixed.String()},
		"aclModes":          {"unknown", "off", string(metadata.ACLAudit), string(metadata.ACLOn)},
		"adminSecurities":   strings.Split(securities[1], "`, `"),
		"copyStates": {
			api.MirrorStateCopying, api.MirrorStateMirroring, api.MirrorStatePaused, api.MirrorStateStopped,
			api.MirrorStatePromoting,
			api.MirrorStatePromoted, api.MirrorStateFailedOver,
		},
	}
	source, err := os.ReadFile("../../console/src/types.ts")
	if err != nil {
		t.Fatal(err)
	}
	lists := regexp.MustCompile(`export const (\w+) = \[(.*)\] as const;`).FindAllStringSubmatch(string(source), -1)
	for _, list := range lists {
		name := list[1]
		got := strings.Split(strings.ReplaceAll(list[2], `"`, ""), ", ")
		slices.Sort(got)
		if sent := slices.Compact(slices.Sorted(slices.Values(want[name]))); !slices.Equal(got, sent) {
			t.Errorf("the console knows the %s %q, the server sends %q", name, got, sent)
		}
		delete(want, name)
	}
	if len(want) > 0 {
		t.Errorf("types.ts has no list for %v", slices.Sorted(maps.Keys(want)))
	}
}

func names[S ~string](states ...S) []string {
	var out []string
	for _, s := range states {
		out = append(out, string(s))
	}
	return out
}
