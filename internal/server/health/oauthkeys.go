package health

import (
	"slices"

	"chronik/internal/base/api"
)

func (v *View) oauthKeysText() string {
	return "clients with OAuth tokens cannot authenticate on " + nodesText(v.keyless) + ", for lack of the issuer's keys"
}

func (v *View) oauthKeysProblems() []api.Problem {
	if len(v.keyless) == 0 {
		return nil
	}
	return []api.Problem{{
		Kind: api.NoOAuthKeys, Level: api.LevelError, Nodes: v.keyless, Text: v.oauthKeysText(),
		Advice: "check the issuer, oauth.keys and oauth.ca; restart no other node, because it would lose its keys",
	}}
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
