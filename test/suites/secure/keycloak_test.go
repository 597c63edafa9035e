//go:build long

package secure

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/security/certs/certstest"
	"chronik/test/lib/harness"
)

// TestKeycloak begins with a realm that has Keycloak's defaults, and then follows the recipe of the manual. No step may
// let the contractor carl read shop-cards unnoticed.
func TestKeycloak(t *testing.T) {
	k := startKeycloak(t)
	k.createRealm()
	c := company{t: t, Cluster: harness.Start(t, harness.Options{Secure: true, Set: k.recipe()})}
	for _, topic := range []string{"shop-orders", "shop-cards"} {
		c.CreateTopic(topic, 1)
		c.wantProduce(c.Client(), topic, nil)
	}
	c.denyContractors()
	reads := func(user, status string) {
		t.Helper()
		browser := c.http()
		c.wantText(c.signInAt(browser, k.signIn(user)), "200 ")
		c.wantStatus("200", browser, 1, orders, "")
		c.wantStatus(status, browser, 1, cards, "")
	}

	// By default, access tokens lack the audience, and ID tokens lack the roles.
	c.wantStatus("401", c.http(), 1, orders, k.userToken("anna"))
	reads("carl", "403")
	reads("anna", "403")
	c.wantFinding(0, api.UnknownGroups)

	k.addMapper("oidc-audience-mapper", `"included.custom.audience":"chronik","access.token.claim":"true"`)
	c.wantStatus("200", c.http(), 1, cards, k.userToken("anna"))
	c.wantStatus("403", c.http(), 1, cards, k.userToken("carl"))
	for _, place := range []string{"userinfo", "id"} {
		mapper := k.addMapper("oidc-usermodel-realm-role-mapper",
			`"claim.name":"realm_access.roles","multivalued":"true","`+place+`.token.claim":"true"`)
		reads("anna", "200")
		reads("carl", "403")
		k.admin("DELETE", mapper, "")
	}

	// Node 3 names users by their address, and the cluster reads Keycloak's groups.
	c.Set(3, "oauth.principal=email")
	c.restartWithClaim("groups", 1, 2, 3)
	c.wantStatus("401", c.http(), 3, orders, k.userToken("mallory"))
	c.wantStatus("403", c.http(), 3, cards, k.userToken("carl"))
	k.addMapper("oidc-group-membership-mapper", `"claim.name":"groups","full.path":"true","access.token.claim":"true"`)
	c.wantStatus("403", c.http(), 3, cards, k.userToken("anna")) // she is in no group, so the claim is missing
	c.wantStatus("200", c.http(), 3, orders, k.userToken("carl"))
	c.wantFinding(1, api.SimilarGroup)
	c.Must("acl", "create", "--principal", "Group:/contractors", "--operation", "All", "--topic", "shop-cards", "--deny")
	c.syncMetadata()
	c.wantStatus("403", c.http(), 3, cards, k.userToken("carl"))
	c.wantFinding(1, api.ProviderDecides) // it still fails, because node 3 reads other claims

	c.restartWithClaim("realm_access.roles", 3, 2, 1)

	// The first tokens with a new key work.
	k.admin("POST", "/company/components", `{"name":"next","providerId":"rsa-generated",
		"providerType":"org.keycloak.keys.KeyProvider","config":{"priority":["200"]}}`)
	service := k.token("company", url.Values{"grant_type": {"client_credentials"}})
	c.wantStatus("200", c.http(), 1, cards, service)
	c.wantProduce(c.holder(k.userToken("carl")), "shop-orders", nil)
	c.wantProduce(c.holder(k.userToken("carl")), "shop-cards", kerr.TopicAuthorizationFailed)

	var all []api.TokenVerdict
	code := c.CLIJSON(&all, "security", "token", save(t, "token", k.userToken("carl")))
	if code != 1 || len(all) != 2 || !slices.Contains(all[0].Groups, "contractors") || all[1].User != "carl@localhost" {
		t.Errorf("nodes with different claims: exit code %d: %+v", code, all)
	}
}

// keycloak is a server on the loopback interface with a database in memory.
type keycloak struct {
	t           *testing.T
	url, caFile string
	http        *http.Client
	// client is the path of the client chronik in the admin API.
	client string
}

// keycloakSecret is each password, and the secret of the client.
const keycloakSecret = "only-for-this-test"

func startKeycloak(t *testing.T) *keycloak {
	dir := os.Getenv("CHRONIK_TEST_KEYCLOAK")
	if dir == "" {
		t.Skip("needs Keycloak: make compat WHAT=keycloak")
	}
	harness.Slot(t)

	free := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	testkit.NoErr(t, free.Close())
	ca, roots := certstest.New(t), x509.NewCertPool()
	cert, key := ca.Node(1, "127.0.0.1")
	roots.AppendCertsFromPEM(testkit.Must(os.ReadFile(ca.File)))
	k := &keycloak{t: t, url: "https://" + free.Addr().String(), caFile: ca.File, http: &http.Client{
		Timeout:       2 * time.Minute,
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}

	cmd := exec.Command(filepath.Join(dir, "bin", "kc.sh"), "start-dev", "--db=dev-mem", "--http-host=127.0.0.1",
		"--http-port=0", fmt.Sprint("--https-port=", free.Addr().(*net.TCPAddr).Port),
		"--https-certificate-file="+cert, "--https-certificate-key-file="+key,
		"--bootstrap-admin-username=admin", "--bootstrap-admin-password="+keycloakSecret)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = t.Output(), t.Output(), &syscall.SysProcAttr{Setpgid: true}
	testkit.NoErr(t, cmd.Start())
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // its output has the reason
		close(ended)
	}()
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have ended
		<-ended
	})

	for limit := time.After(15 * time.Minute); ; {
		resp, err := k.http.Get(k.url + "/realms/master")
		if err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK {
			return k
		}
		select {
		case <-time.After(time.Second):
		case <-ended:
			t.Fatal("Keycloak has ended")
		case <-limit:
			t.Fatalf("Keycloak does not start: %v", err)
		}
	}
}

// recipe returns the settings of the manual, with this server's address.
func (k *keycloak) recipe() []string {
	page := string(testkit.Must(os.ReadFile("../../../docs/operate/identity-providers.md")))
	all := []string{"oauth.ca=" + k.caFile}
	replacer := strings.NewReplacer(" = ", "=", `"`, "", "https://id.example.com", k.url,
		"https://ops.example.com/chronik", publicURL, "/etc/chronik/oidc-secret", save(k.t, "secret", keycloakSecret))
	for _, block := range regexp.MustCompile("(?s)```toml\n(.*?)```").FindAllStringSubmatch(page, 2) {
		section := ""
		for line := range strings.FieldsSeq(replacer.Replace(block[1])) {
			if strings.HasPrefix(line, "[") {
				section = strings.Trim(line, "[]")
			} else {
				all = append(all, section+"."+line)
			}
		}
	}
	return all
}

// read returns the body and the header Location of a response that must be no error.
func (k *keycloak) read(resp *http.Response, err error) (body []byte, location string) {
	k.t.Helper()
	testkit.NoErr(k.t, err)
	defer func() { _ = resp.Body.Close() }()
	body = testkit.Must(io.ReadAll(resp.Body))
	if resp.StatusCode >= http.StatusBadRequest {
		k.t.Fatalf("%s: %s: %.1000s", resp.Request.URL, resp.Status, body)
	}
	return body, resp.Header.Get("Location")
}

func (k *keycloak) token(realm string, form url.Values) string {
	if !form.Has("client_id") {
		form.Set("client_id", "chronik")
		form.Set("client_secret", keycloakSecret)
	}
	body, _ := k.read(k.http.PostForm(k.url+"/realms/"+realm+"/protocol/openid-connect/token", form))
	var answer map[string]any
	testkit.NoErr(k.t, json.Unmarshal(body, &answer))
	return answer["access_token"].(string)
}

func passwordOf(user string) url.Values {
	return url.Values{"grant_type": {"password"}, "username": {user}, "password": {keycloakSecret}}
}

func (k *keycloak) userToken(user string) string { return k.token("company", passwordOf(user)) }

// admin returns the body of the response, and the path of what the request has created.
func (k *keycloak) admin(method, below, body string) (answer, created string) {
	form := passwordOf("admin")
	form.Set("client_id", "admin-cli")
	r := testkit.Must(http.NewRequest(method, k.url+"/admin/realms"+below, strings.NewReader(body)))
	r.Header.Set("Authorization", "Bearer "+k.token("master", form))
	r.Header.Set("Content-Type", "application/json")
	got, location := k.read(k.http.Do(r))
	return string(got), below + "/" + path.Base(location)
}

// createRealm uses the admin API, because an imported realm would lack some defaults.
func (k *keycloak) createRealm() {
	k.admin("POST", "", `{"realm":"company","enabled":true}`)
	_, k.client = k.admin("POST", "/company/clients", fmt.Sprintf(`{"clientId":"chronik","secret":%q,"redirectUris":[%q],
		"serviceAccountsEnabled":true,"directAccessGrantsEnabled":true}`, keycloakSecret, publicURL+"/console/"))
	k.admin("POST", "/company/roles", `{"name":"contractors"}`)
	role, _ := k.admin("GET", "/company/roles/contractors", "")
	_, group := k.admin("POST", "/company/groups", `{"name":"contractors"}`)
	k.admin("POST", group+"/role-mappings/realm", "["+role+"]")

	for user, groups := range map[string]string{"anna": "", "mallory": "", "carl": `"/contractors"`} {
		k.admin("POST", "/company/users", fmt.Sprintf(`{"username":%q,"enabled":true,"firstName":"A","lastName":"B",
			"email":%q,"emailVerified":%t,"groups":[%s],"credentials":[{"type":"password","value":%q}]}`,
			user, user+"@localhost", user != "mallory", groups, keycloakSecret))
	}
}

func (k *keycloak) addMapper(kind, config string) (created string) {
	_, created = k.admin("POST", k.client+"/protocol-mappers/models",
		fmt.Sprintf(`{"name":%q,"protocol":"openid-connect","protocolMapper":%[1]q,"config":{%s}}`, kind, config))
	return created
}

// signIn returns a function that fills in Keycloak's form, and returns the parameters of its redirection.
func (k *keycloak) signIn(user string) func(address string) url.Values {
	return func(address string) url.Values {
		browser := *k.http
		browser.Jar = testkit.Must(cookiejar.New(nil))
		page, _ := k.read(browser.Get(address))
		action := regexp.MustCompile(`action="([^"]+)"`).FindSubmatch(page)
		if action == nil {
			k.t.Fatalf("the page has no form: %.1000s", page)
		}
		_, back := k.read(browser.PostForm(html.UnescapeString(string(action[1])), passwordOf(user)))
		query := testkit.Must(url.Parse(back)).Query()
		query.Del("session_state") // as the console's page does
		return query
	}
}
