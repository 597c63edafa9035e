package auth

import (
	"maps"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// closeOutdatedGroups ends the connections and sessions of tokens when oauth.groups or oauth.missing_groups changes,
// because they have the groups of the old values. It does not block.
func (c *Clients) closeOutdatedGroups(old, cur *metadata.Image) {
	was, is := old.ClusterSettings(), cur.ClusterSettings()
	if was.GroupsClaim == is.GroupsClaim && was.MissingGroups == is.MissingGroups {
		return
	}

	c.closing.Go(func() {
		c.sessions.endThoseOfTokens()
		c.opt.Wire.CloseIf(func(client *acl.Client) bool { return client.Token })
	})
}

func (s *sessions) endThoseOfTokens() {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.all, func(_ sessionHash, one session) bool { return one.verifiers == "" })
}
