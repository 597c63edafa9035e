package auth

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

// methodSessions lists the sessions of a node.
var methodSessions = peers.Method[struct{}, []api.Session]{Name: "security.sessions", Timeout: 5 * time.Second}

func (c *Clients) serveSessions(context.Context, struct{}) ([]api.Session, error) {
	return c.sessions.list(c.opt.Node, c.opt.Metadata.Image().Security(), time.Now()), nil
}

// Sessions implements admin.Security.
func (c *Clients) Sessions(ctx context.Context) api.Sessions {
	all := api.Sessions{Sessions: []api.Session{}, Silent: []int32{}}
	for _, r := range methodSessions.AskAll(ctx, c.opt.Self, struct{}{}) {
		all.Sessions = append(all.Sessions, r.Answer...)
		if r.Err != nil {
			all.Silent = append(all.Silent, int32(r.Node))
		}
	}

	slices.SortFunc(all.Sessions, func(a, b api.Session) int {
		return cmp.Or(strings.Compare(a.User, b.User), a.Since.Compare(b.Since))
	})
	return all
}

// list returns the valid sessions, in any order.
func (s *sessions) list(node ident.NodeID, users *metadata.Security, now time.Time) (list []api.Session) {
	s.mu.Lock()
	all := slices.Collect(maps.Values(s.all))
	s.mu.Unlock()

	for _, one := range all {
		if one.isValid(users, now) {
			list = append(list, api.Session{
				User: one.user, Login: one.profile.Login, Email: one.profile.Email,
				Node: int32(node), Since: one.began, Until: one.until,
			})
		}
	}
	return list
}

// namesakes returns the other users whom an operator may mean by a name.
func namesakes(sessions []api.Session, name string) (users []string) {
	isName := func(text string) bool { return strings.EqualFold(text, name) }
	for _, s := range sessions {
		if s.User != name && slices.ContainsFunc([]string{s.User, "User:" + s.User, s.Login, s.Email}, isName) {
			users = append(users, s.User)
		}
	}
	return users
}
