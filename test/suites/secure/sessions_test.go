//go:build long

package secure

import (
	"net/http"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/security/oidc/oidctest"
)

// disconnectsByPrincipal signs in a user with an opaque id, and ends the session after an attempt with the login name.
func (c company) disconnectsByPrincipal(browser *http.Client) {
	c.signIn(browser, oidctest.Claims{"sub": "3f2a", "preferred_username": "erik", "groups": []string{"shop"}})
	isListed := func() bool {
		var got api.Sessions
		c.MustJSON(&got, "user", "sessions")
		return slices.ContainsFunc(got.Sessions, func(s api.Session) bool { return s.User == "3f2a" && s.Login == "erik" })
	}

	var got api.Disconnected
	if code := c.CLIJSON(&got, "user", "disconnect", "Erik"); code != 1 || !slices.Equal(got.Namesakes, []string{"3f2a"}) {
		c.t.Errorf("by the login name: exit code %d, %+v", code, got)
	}
	if !isListed() {
		c.t.Error("the session is not listed")
	}

	c.MustJSON(&got, "user", "disconnect", "3f2a")
	if got.Sessions != 1 || isListed() {
		c.t.Errorf("by the principal: %+v", got)
	}
}
