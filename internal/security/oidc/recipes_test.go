package oidc

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
	"chronik/internal/security/oidc/oidctest"
	"chronik/internal/security/sasl"
)

// recipe is a section of the guide to identity providers, with a provider that signs in the name of its issuer.
type recipe struct {
	t        *testing.T
	text     string
	cfg      config.OAuth
	provider *oidctest.Provider
	tokens   *sasl.Tokens
}

func readRecipe(t *testing.T, heading string) recipe {
	t.Helper()
	page := string(testkit.Must(os.ReadFile("../../../docs/operate/identity-providers.md")))
	_, text, _ := strings.Cut(page, "\n## "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	r := recipe{t: t, text: text, provider: oidctest.Start(t)}

	// Only the keys are fetched, and they are those of the mock.
	settings := regexp.MustCompile(`https://[^"=]*/(keys|jwks\.json)"`).
		ReplaceAllString(r.find("(?s)```toml\n(.*?)```"), r.provider.KeysURL()+`"`)
	file := filepath.Join(t.TempDir(), "chronik.toml")
	testkit.NoErr(t, os.WriteFile(file, []byte(settings), 0o600))
	cfg, err := config.Load(config.LoadOptions{File: file, NoCertificates: true, Flags: map[string]string{
		"oauth.ca": r.provider.CAFile, "admin.url": "https://localhost", "admin.security": "users",
	}})
	testkit.NoErr(t, err)

	r.cfg = cfg.OAuth.With(testkit.Must(cfg.ClusterValues().Parse()))
	r.tokens = sasl.NewTokens(r.cfg)
	for i, issuer := range r.cfg.Issuers() {
		if issuer.Keys != r.provider.KeysURL() {
			t.Fatalf("the keys of %s are not those of the mock", issuer.Name)
		}
		testkit.NoErr(t, r.tokens.Issuers[i].Keys.Read(t.Context()))
	}
	return r
}

// find returns the first group of a pattern in the recipe.
func (r recipe) find(pattern string) string {
	r.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(r.text)
	if match == nil {
		r.t.Fatalf("the recipe has no %s", pattern)
	}
	return match[1]
}

// want checks whether a token with all these claims is "allowed" or "denied" a read, or is "refused". Its user has an
// ACL that allows the read, and another denies it to the group contractors.
func (r recipe) want(verdict string, parts ...claims) {
	r.t.Helper()
	all := claims{"iss": r.cfg.Issuer}
	for _, part := range parts {
		maps.Copy(all, part)
	}
	rule := func(principal string, permission acl.Permission) acl.ACL {
		return acl.ACL{
			Resource: acl.Topic, Name: "orders", Pattern: acl.Literal, Principal: principal, Host: acl.Wildcard,
			Operation: acl.Read, Permission: permission,
		}
	}

	got := "refused"
	id, err := r.tokens.Check(r.t.Context(), r.provider.Token(all))
	if err == nil {
		who := acl.Principal{Name: acl.User(id.User), Groups: id.Groups}
		rules := acl.New([]acl.ACL{rule(who.Name, acl.Allow), rule("Group:contractors", acl.Deny)}, nil)
		got = "denied"
		if rules.Decide(acl.Question{Principal: who, Operation: acl.Read, Resource: acl.Topic, Name: "orders"}).Allowed {
			got = "allowed"
		}
	}
	if got != verdict {
		r.t.Errorf("%v is %s, want %s: %v", all, got, verdict, err)
	}
}

func TestRecipeForOkta(t *testing.T) {
	r := readRecipe(t, "Okta")
	audience := claims{"aud": r.find("with the audience `(.*?)`")}
	person := claims{"sub": "anna", "uid": "00u1", "cid": "0oa1"}
	service := claims{"sub": "0oa2", "cid": "0oa2"}
	withoutUser := claims{r.find("a claim `(\\w+)`"): []string{r.find(`\(appuser != null\) \? .* : \{"(\w+)"\}`)}}

	r.want("allowed", audience, service, withoutUser)
	r.want("allowed", audience, person, claims{"groups": []string{"Everyone"}})
	r.want("denied", audience, person, claims{"groups": []string{"Everyone", "contractors"}})

	// To look like a service is not enough.
	r.want("denied", audience, service)
	r.want("denied", audience, person)

	r.want("refused", service, withoutUser, claims{"aud": "api://default"})
	r.want("refused", service, withoutUser, audience, claims{"iss": "https://ORG.okta.com/oauth2/default"})
}

func TestRecipeForEntraID(t *testing.T) {
	r := readRecipe(t, "Microsoft Entra ID")
	for _, version := range []claims{
		{"aud": "APP_ID"},
		{"aud": "api://APP_ID", "iss": "https://sts.windows.net/TENANT_ID/"},
	} {
		user := claims{"oid": "1", "sub": "2"}
		r.want("allowed", version, user, claims{"roles": []string{"services"}})
		r.want("denied", version, user, claims{"roles": []string{"contractors"}})
		r.want("denied", version, user)
		r.want("refused", version, user, claims{"_claim_names": claims{"roles": "src1"}})
		r.want("refused", version, user, claims{"roles": []string{"services"}, "aud": "api://OTHER_APP"})
	}
}

func TestRecipeForCognito(t *testing.T) {
	r := readRecipe(t, "Amazon Cognito")
	service := claims{"aud": nil, "sub": "CLIENT_ID_1", "client_id": "CLIENT_ID_1", "token_use": "access"}
	fromTrigger := claims{"cognito:groups": []string{"services"}}

	r.want("allowed", service, fromTrigger)
	r.want("denied", service)
	r.want("denied", service, claims{"sub": "anna", "cognito:groups": []string{"contractors"}})
	r.want("refused", service, fromTrigger, claims{"client_id": "OTHER_CLIENT"})
	r.want("refused", fromTrigger, claims{"sub": "anna", "aud": "CLIENT_ID_1", "token_use": "id"})
}
