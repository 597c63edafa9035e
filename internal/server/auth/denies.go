package auth

// An ACL that allows the wrong name is soon noticed, but one that denies it is not. This file finds such ACLs.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
)

// someNames cites the first of some names.
func someNames(names []string) string {
	const shown = 10
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > shown {
		return fmt.Sprintf("%q and %d more", names[:shown], len(names)-shown)
	}
	return fmt.Sprintf("%q", names)
}

func sortedTopics(img *metadata.Image) (names []string) {
	for t := range img.Topics() {
		names = append(names, t.Name)
	}
	slices.Sort(names)
	return names
}

// addDeniedTopics warns of denied names that no topic has. The topics must be in order.
func (f *findings) addDeniedTopics(acls []acl.ACL, topics []string) {
	var names []string
	for _, a := range acls {
		if a.Permission != acl.Deny || a.Resource != acl.Topic || a.Name == acl.Wildcard {
			continue
		}
		at, exists := slices.BinarySearch(topics, a.Name)
		isPrefix := a.Pattern == acl.Prefixed && at < len(topics) && strings.HasPrefix(topics[at], a.Name)
		if !exists && !isPrefix {
			names = append(names, a.Name)
		}
	}
	if len(names) > 0 {
		f.warn(api.UnmatchedDeny, "the ACLs that deny "+someNames(names)+" match no existing topic: check the spelling")
	}
}

// deniesByUser returns the ACLs that deny single users.
func deniesByUser(rules *acl.Rules) map[string][]acl.ACL {
	denies := map[string][]acl.ACL{}
	for _, a := range rules.ACLs() {
		name := acl.UserName(a.Principal)
		if a.Permission == acl.Deny && !a.IsForGroup() && a.Principal != acl.Everybody && name != api.AnonymousUser {
			denies[name] = append(denies[name], a)
		}
	}
	return denies
}

// addNamesakes finds the users who are denied by another name than the one that they have in ACLs.
func (f *findings) addNamesakes(denies map[string][]acl.ACL, sessions []api.Session) {
	for _, name := range slices.Sorted(maps.Keys(denies)) {
		missed := slices.DeleteFunc(namesakes(sessions, name), func(user string) bool {
			return coversAll(denies[user], denies[name])
		})
		if len(missed) > 0 {
			f.unsafe(api.UnmatchedDeny, fmt.Sprintf("an ACL denies the user %q, but somebody of that name authenticates "+
				"as %q, which it does not match: deny that user the same", name, slices.Min(missed)))
		}
	}
}

func (f *findings) addDeniedSuperuser(name string) {
	f.unsafe(api.UnmatchedDeny, fmt.Sprintf("an ACL denies %q, but no ACL applies to a superuser: demote it with "+
		"'chronik user alter NAME --superuser=false'", name))
}

// missedDenies finds the ACLs that were to deny the user of a token, and do not.
func missedDenies(rules *acl.Rules, id sasl.Identity) (f findings) {
	denies := deniesByUser(rules)
	f.addNamesakes(denies, []api.Session{{User: id.User, Login: id.Profile.Login, Email: id.Profile.Email}})

	named, similar := compareGroups(rules, id.Groups)
	for _, one := range similar {
		f.unsafe(api.SimilarGroup, one.String())
	}
	for group := range id.Groups.All() {
		if denies[group] != nil && group != id.User && !slices.Contains(named, group) {
			f.unsafe(api.UnmatchedDeny, fmt.Sprintf("an ACL denies the user %q, but not the group of that name", group))
		}
	}
	if rules.Superuser(acl.Principal{Name: acl.User(id.User)}) && len(named)+len(denies[id.User]) > 0 {
		f.addDeniedSuperuser(id.User)
	}
	return f
}

// addDeniedPrincipals names the ACLs whose effect depends on the provider of tokens.
func (f *findings) addDeniedPrincipals(rules *acl.Rules, sessions []api.Session) {
	denies := deniesByUser(rules)
	f.addNamesakes(denies, sessions)

	names := slices.Sorted(maps.Keys(denies))
	for _, name := range names {
		if rules.Superuser(acl.Principal{Name: acl.User(name)}) {
			f.addDeniedSuperuser(name)
		}
	}
	if len(names) > 0 {
		f.warn(api.ProviderDecides, "the ACLs that deny the users "+someNames(names)+" match a token only by the claim "+
			"of oauth.principal, which is often an id: 'chronik security token' shows a token's user")
	}
	if groups := rules.DeniedGroups(); len(groups) > 0 {
		f.warn(api.ProviderDecides, "the ACLs that deny the groups "+someNames(groups)+" miss a member whose token "+
			"omits the group, or whose session is older than the membership: check a token of each client at the "+
			"provider with 'chronik security token'")
	}
}

// coversAll reports whether some ACLs apply wherever the wanted ones do, apart from their principals.
func coversAll(have, wanted []acl.ACL) bool {
	for _, w := range wanted {
		covers := func(h acl.ACL) bool {
			names := (h.Pattern == acl.Prefixed && strings.HasPrefix(w.Name, h.Name)) ||
				(h.Pattern == acl.Literal && (h.Name == acl.Wildcard || (w.Pattern == acl.Literal && h.Name == w.Name)))
			return names && h.Resource == w.Resource && (h.Host == acl.Wildcard || h.Host == w.Host) &&
				(h.Operation == acl.All || h.Operation == w.Operation)
		}
		if !slices.ContainsFunc(have, covers) {
			return false
		}
	}
	return true
}

// denyFindings returns the warnings about the ACLs that deny.
func (c *Clients) denyFindings(sessions []api.Session) (f findings) {
	img := c.opt.Metadata.Image()
	s := img.Security()
	if s.Mode == metadata.ACLOff { // only superusers may list the ACLs
		return nil
	}

	f.addDeniedTopics(s.Rules.ACLs(), sortedTopics(img))
	if len(c.opt.Logins.tokens.kinds()) > 0 {
		f.addDeniedPrincipals(s.Rules, sessions)
	}
	return f
}
