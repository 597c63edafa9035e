package health

import (
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

func (v *View) oauthKeysText() string {
	return "clients with OAuth tokens cannot authenticate on " + nodesText(v.keyless) + ", for lack of the issuer's keys"
}

func (v *View) oauthKeysProblems() []api.Problem {
	return ifAny(finding.NoOAuthKeys.On(v.keyless...).Text(v.oauthKeysText()))
}

// oauthKeysRisks ends a rolling restart after the first node that has returned without keys. A node that has none to
// lose may stop, because its repair may need a restart.
func (v *View) oauthKeysRisks(stopping []int32) []api.StopRisk {
	hasKeys := func(node int32) bool { return !slices.Contains(v.keyless, node) && !slices.Contains(v.Missing, node) }
	if len(v.keyless) == 0 || !slices.ContainsFunc(stopping, hasKeys) {
		return nil
	}
	return []api.StopRisk{{
		Kind: api.NoOAuthKeys, RaftGroups: []string{},
		Text: v.oauthKeysText() + ", and a further node would probably return without them, too",
	}}
}
