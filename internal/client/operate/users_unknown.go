package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/config"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
)

// UnknownUserNotes returns a note for each principal whose name may be misspelled. The cluster does not know the users
// of certificates and tokens, so a name that resembles no user counts as known if an ACL has it, or if an ACL for a
// group shows that tokens are in use. There are no notes if the client may not list the users.
func (c *Cluster) UnknownUserNotes(ctx context.Context, principals []string) (notes []string) {
	principals = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(principals))), func(p string) bool {
		return !strings.HasPrefix(p, acl.UserPrefix) || p == acl.User(acl.Wildcard) || p == acl.User("ANONYMOUS")
	})
	if len(principals) == 0 {
		return nil
	}
	users, err := c.Users(ctx)
	if err != nil {
		return nil
	}
	acls, err := c.ACLs(ctx)
	if err != nil {
		return nil
	}

	for _, principal := range principals {
		name := strings.TrimPrefix(principal, acl.UserPrefix)
		similar := slices.IndexFunc(users, func(u adminapi.User) bool { return config.Resembles(name, u.User) })
		switch {
		case slices.ContainsFunc(users, func(u adminapi.User) bool { return u.User == name }):
		case similar >= 0:
			notes = append(notes, fmt.Sprintf("there is no user %s; did you mean %s?", name, users[similar].User))
		case !slices.ContainsFunc(acls, func(a acl.ACL) bool { return a.Principal == principal || a.IsForGroup() }):
			notes = append(notes, fmt.Sprintf("there is no user %s with a password, so only a certificate or a token "+
				"can have this name; 'chronik user list' shows the users", name))
		}
	}
	return notes
}
