package sasl

import (
	"errors"
	"fmt"
	"strings"

	"chronik/internal/security/acl"
)

// groupsIn returns the groups that a claim lists. Without the claim, they are unknown. A claim that cannot be read
// completely is an error, because an ACL may deny something to one of its groups (rule A33).
func groupsIn(fields map[string]any, path string) (acl.Groups, error) {
	if path == "" {
		return acl.UnknownGroups, nil
	}
	switch claim := claimAt(fields, path).(type) {
	case nil:
		// These are the two ways in which a token says that the list was too long for it.
		elsewhere, _ := fields["_claim_names"].(map[string]any)
		if elsewhere[path] != nil || (path == "groups" && fields["hasgroups"] != nil) {
			return "", errors.New("the issuer has left it out, because the user has too many groups; let the issuer " +
				"send only the groups that ACLs use")
		}
		return acl.UnknownGroups, nil
	case string: // some issuers write a single group without a list
		return acl.NewGroups(claim)
	case []any:
		names := make([]string, len(claim))
		for i, one := range claim {
			var ok bool
			if names[i], ok = one.(string); !ok {
				return "", fmt.Errorf("its element %d is no string", i+1)
			}
		}
		return acl.NewGroups(names...)
	}
	return "", errors.New("it is neither a string nor a list of strings")
}

// claimAt returns the claim of this name, or the one that its parts between dots lead to. The name of a claim may have
// dots itself, as in a URL. The result is nil if there is none.
func claimAt(fields map[string]any, path string) any {
	if claim, ok := fields[path]; ok {
		return claim
	}
	for end := strings.LastIndex(path, "."); end > 0; end = strings.LastIndex(path[:end], ".") {
		if inner, ok := fields[path[:end]].(map[string]any); ok {
			return claimAt(inner, path[end+1:])
		}
	}
	return nil
}
