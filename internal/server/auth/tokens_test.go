package auth

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
)

func emptyImage() *metadata.Image { return &metadata.Image{} }

// imageWith returns an empty Image with these cluster settings in force.
func imageWith(values config.ClusterValues) func() *metadata.Image {
	cache := metadata.NewCache()
	cache.SetInterimSettings(values)
	return cache.Image
}

var denyGuests = acl.New([]acl.ACL{{Principal: "Group:guests", Permission: acl.Deny}}, nil)

func TestFindingsOfSettings(t *testing.T) {
	type settings = config.OAuth
	for i, c := range []struct {
		set    func(*settings)
		kind   string
		unsafe bool
	}{
		{func(*settings) {}, "", false},
		{func(o *settings) { *o = settings{MissingGroups: "none"} }, "", false},
		{func(o *settings) { o.Principal = "email" }, "", false},
		{func(o *settings) { o.Issuer = "" }, api.SkippedCheck, true},
		{func(o *settings) { o.Audiences = nil }, api.SkippedCheck, true},
		{func(o *settings) { o.ConsolePrincipal, o.AllowUnverifiedEmail = "email", true }, api.UnverifiedEmail, true},
		{func(o *settings) { o.MissingGroups = "none" }, api.MissingGroupsIgnored, true},
		{func(o *settings) { o.Principal = "preferred_username" }, api.SharedNames, false},
		{func(o *settings) { o.ConsoleIssuer = "b" }, api.SharedNames, false},
	} {
		cfg := settings{Issuer: "a", Keys: "keys.json", Audiences: []string{"kafka"}, Principal: "sub", ClientID: "c"}
		c.set(&cfg)
		image := imageWith(config.ClusterValues{"oauth.missing_groups": cmp.Or(cfg.MissingGroups, "unknown")})
		got := newTokens(cfg, image, nil).settingFindings(denyGuests)
		if c.kind == "" && len(got) == 0 {
			continue
		}
		if len(got) != 1 || got[0].Kind != c.kind || got[0].Unsafe != c.unsafe {
			t.Errorf("case %d: %+v", i, got)
		}
	}
}

func TestSimilarGroups(t *testing.T) {
	for sent, want := range map[string]bool{
		"/guests": true, "Guests": true, "/guests/acme": true,
		"guests": false, "guests guests/acme": false, "guests-of-honour": false, "": false,
	} {
		names := strings.Fields(sent)
		named, similar := compareGroups(denyGuests, testkit.Must(acl.NewGroups(names...)))
		if (len(similar) > 0) != want || (len(named) > 0) != slices.Contains(names, "guests") {
			t.Errorf("%q: %v, %v", sent, named, similar)
		}
	}
}

// Rule A40.
func TestTokenWithTheNameOfASuperuser(t *testing.T) {
	password := map[string]metadata.Verifier{sasl.ScramSHA256: {}}
	s := &metadata.Security{Users: map[string]*metadata.User{
		"admin": {Superuser: true, Verifiers: password}, "listed": {Superuser: true, Verifiers: password},
		"no-password": {Superuser: true}, "ordinary": {Verifiers: password},
	}}
	tokens := newTokens(config.OAuth{Superusers: []string{"listed"}}, nil, nil)
	for name := range s.Users {
		if err := tokens.checkName(s, name); (err != nil) != (name == "admin") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestMissingClaimIsLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		image := imageWith(config.ClusterValues{"oauth.groups": "groups"})
		tokens := newTokens(config.OAuth{}, image, slog.New(slog.NewTextHandler(&log, nil)))
		claims := sasl.Claims{"roles": 1, strings.Repeat("z", 5000): 1}
		for range 90 {
			tokens.observe(idToken, sasl.Identity{User: "bert", Claims: claims})
			tokens.observe(accessToken, sasl.Identity{User: "anna", Groups: acl.UnknownGroups, Claims: claims})
			time.Sleep(time.Second)
		}
		if got := log.String(); strings.Count(got, "roles") != 2 || strings.Contains(got, "bert") || len(got) > 2000 {
			t.Error(got)
		}
	})
}
