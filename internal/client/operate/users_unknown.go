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
// group shows that tokens are in use. If the client may not list the users, only names of groups get a note.
func (c *Cluster) UnknownUserNotes(ctx context.Context, principals []string) []string {
	principals = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(principals))), func(p string) bool {
		return !strings.HasPrefix(p, acl.UserPrefix) || p == acl.User(acl.Wildcard) || p == acl.User("ANONYMOUS")
	})
	if len(principals) == 0 {
		return nil
	}
	users, usersErr := c.Users(ctx)
	acls, aclsErr := c.ACLs(ctx)
	if usersErr != nil || aclsErr != nil {
		// That a name is that of a group needs no list.
		principals = slices.DeleteFunc(principals, func(p string) bool { return checkNotGroup(acl.UserName(p)) == nil })
	}
	return unknownUsers(principals, users, acls)
}

func unknownUsers(principals []string, users []adminapi.User, acls []acl.ACL) (notes []string) {
	for _, principal := range principals {
		name := acl.UserName(principal)
		similar := slices.IndexFunc(users, func(u adminapi.User) bool { return config.Resembles(name, u.User) })
		switch {
		case slices.ContainsFunc(users, func(u adminapi.User) bool { return u.User == name }):
		case checkNotGroup(name) != nil:
			notes = append(notes, fmt.Sprintf("%s is taken for the name of a user, and matches no member of the group; "+
				"name the group as a principal", name))
		case similar >= 0:
			notes = append(notes, fmt.Sprintf("there is no user %s; did you mean %s?", name, users[similar].User))
		case !slices.ContainsFunc(acls, func(a acl.ACL) bool { return a.Principal == principal || a.IsForGroup() }):
			notes = append(notes, fmt.Sprintf("there is no user %s with a password, so only a certificate or a token "+
				"can have this name; 'chronik user list' shows the users", name))
		}
	}
	return notes
}
