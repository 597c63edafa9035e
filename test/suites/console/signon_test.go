//go:build long

package console

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/security/certs/certstest"
	"chronik/test/lib/harness"
)

// office is a browser with three nodes behind nginx, and a real OIDC provider.
type office struct {
	*page
	c *harness.Cluster
	// public is admin.url. Its host is localhost, and that of the nodes and the provider is 127.0.0.1.
	public string
}

// TestSingleSignOn signs in at a real provider, through an nginx that sends each request to the next node.
func TestSingleSignOn(t *testing.T) {
	script := os.Getenv("CHRONIK_TEST_OIDC_PROVIDER")
	if script == "" {
		t.Skip("needs an OIDC provider and nginx: make compat WHAT=sso")
	}
	t.Parallel()
	b := start(t)
	harness.Binary(t)
	harness.Slot(t)
	base, dir, ca := harness.FreeBase(t, 2), t.TempDir(), certstest.New(t)
	proxyPort, providerPort := fmt.Sprint(base), fmt.Sprint(base+1)
	cert, key := ca.Node(1)
	const secret = "the+secret:of/the console"
	testkit.NoErr(t, os.WriteFile(filepath.Join(dir, "secret"), []byte(secret+"\n"), 0o600))

	o := office{page: b.open("about:blank"), public: "https://localhost:" + proxyPort + "/chronik"}
	o.c = harness.Start(t, harness.Options{Secure: true, Set: []string{
		"admin.url=" + o.public, "oauth.issuer=https://127.0.0.1:" + providerPort, "oauth.ca=" + ca.File,
		"oauth.client_id=chronik", "oauth.client_secret_file=" + filepath.Join(dir, "secret"),
		"oauth.scopes=openid,profile,groups", "oauth.principal=preferred_username", "oauth.groups=groups",
	}})
	for _, topic := range []string{"shop-orders", "payroll-runs"} {
		o.c.CreateTopic(topic, 3)
		group, _, _ := strings.Cut(topic, "-")
		o.c.Must("acl", "create", "--principal", "Group:"+group, "--operation", "All", "--topic", group+"-", "--prefix")
	}
	o.serve(proxyPort, "nginx", "-e", "stderr", "-c", o.nginxConfig(dir, proxyPort, cert, key))
	o.do("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true})

	// The nodes have started without the provider.
	o.visit(o.public + "#/topics")
	o.signOn("oauth.issuer cannot be read")
	o.serve(providerPort, "node", script, providerPort, cert, key, secret, o.public+"/console/")

	o.refusals()
	o.member()
	o.outsider()
	if strings.Contains(o.c.Logs(), secret) {
		t.Error("the log has the secret")
	}
	noProblems(t, b, `status of (400|401|403|503) .*/v1/`, `/favicon.ico`)
}

// nginxConfig writes a configuration with the location of the manual, and returns its file.
func (o office) nginxConfig(dir, port, cert, key string) string {
	manual := testkit.Must(os.ReadFile("../../../docs/operate/console.md"))
	location := regexp.MustCompile(`(?s)location /chronik/ \{.*?\}`).Find(manual)
	var nodes, temporary string
	for _, n := range o.c.Nodes() {
		nodes += "server " + n.Admin + "; "
	}
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		temporary += fmt.Sprintf("%s_temp_path %s; ", kind, filepath.Join(dir, kind))
	}

	// The certificates of the nodes have the name localhost.
	local := strings.NewReplacer("/etc/chronik/tls", filepath.Join(o.c.Dir, "secure"), "kafka.example.com", "localhost")
	file := filepath.Join(dir, "nginx.conf")
	testkit.NoErr(o.tb, os.WriteFile(file, fmt.Appendf(nil, `daemon off; master_process off; pid %s/pid; events {}
		http {
			access_log off; %s
			upstream chronik { %s }
			server { listen 127.0.0.1:%s ssl; ssl_certificate %s; ssl_certificate_key %s; %s }
		}`, dir, temporary, nodes, port, cert, key, local.Replace(string(location))), 0o600))
	return file
}

// serve runs a server until the test ends, and waits for its port.
func (o office) serve(port, program string, args ...string) {
	var output strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = &output, &output
	testkit.NoErr(o.tb, cmd.Start())
	o.tb.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGKILL)
		_ = cmd.Wait()
		if o.tb.Failed() {
			o.tb.Logf("%s has printed:\n%s", program, &output)
		}
	})
	o.c.Eventually(15*time.Second, program+" listens", func() error {
		conn, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// signOn clicks the button of single sign-on, and waits for a text.
func (o office) signOn(then string) {
	o.tb.Helper()
	const button = "Sign in with single sign-on"
	o.waitFor(button)
	o.click(button)
	o.arriveAt(then)
}

// arriveAt is waitFor while the browser may replace the page, which fails the evaluations in it.
func (o office) arriveAt(text string) {
	o.tb.Helper()
	o.c.Eventually(15*time.Second, "the page shows "+text, func() error {
		answer := make(chan message, 1)
		o.send(o.session, "Runtime.evaluate", map[string]any{"expression": "document.body?.innerText"}, answer)
		if m := <-answer; !strings.Contains(string(m.Result), text) {
			return fmt.Errorf("it shows %s", m.Result)
		}
		return nil
	})
}

// refusals makes the sign-ins that must give an error and no session.
func (o office) refusals() {
	noSession := func() {
		o.tb.Helper()
		if got := o.value("fetch('../v1/login').then(r => String(r.status))"); got != "401" {
			o.tb.Errorf("after a refusal, the status of the login is %s", got)
		}
	}

	o.signOn("Who are you?")
	o.click("Cancel")
	o.arriveAt("the user has cancelled")
	noSession()

	o.visit(o.public + "/console/?code=old&state=old")
	o.arriveAt("the state in the response")
	noSession()

	o.visit("https://" + o.c.Node(1).Admin + "/console/")
	o.arriveAt("Single sign-on is at")
	if got := o.value("document.querySelector('main a').href"); got != o.public+"/console/" {
		o.tb.Errorf("the page at a node leads to %s", got)
	}
}

// member signs in, works with the topics of its group, and loses them.
func (o office) member() {
	o.visit(o.public + "/#/topics")
	o.arriveAt("Sign in with single sign-on")
	o.picture("sign-on")
	o.signOn("Who are you?")
	o.fill("Name", "anna")
	o.click("Continue")
	o.arriveAt("shop-orders")
	if got := o.value("location.href"); got != o.public+"/console/#/topics" || strings.Contains(o.text(), "payroll") {
		o.tb.Errorf("%s shows:\n%s", got, o.text())
	}
	o.picture("sign-on-topics")
	o.await(`await fetch("docs/operate/runbooks.md", {credentials: "omit"}).then(r => r.ok)`)

	// Each node gets two of these requests.
	const statuses = `(async () => {
		const all = new Set();
		for (let i = 0; i < 6; i++) all.add((await fetch("../v1/topics/%s/records", %s)).status);
		return [...all].join();
	})()`
	const post = `{method: "POST", body: '{"value":"paid"}'}`
	want := func(topic, request, status string) {
		o.tb.Helper()
		if got := o.value(fmt.Sprintf(statuses, topic, request)); got != status {
			o.tb.Errorf("%s with %s: the statuses are %s, want %s", topic, request, got, status)
		}
	}
	want("shop-orders", post, "200")
	want("payroll-runs", "{}", "403")
	o.click("shop-orders")
	o.waitFor("6 shown", "paid")
	o.click("anna")
	o.waitFor("Signed in as anna", "shop, staff")

	o.c.Must("acl", "delete", "--principal", "Group:shop")
	want("shop-orders", post, "403")
	want("shop-orders", "{}", "403")
	o.goTo("topics")
	o.waitFor("There is no topic that you may see", "Your user groups: shop, staff.")

	o.click("anna")
	o.waitFor("Sign out")
	o.click("Sign out")
	o.waitFor("Sign in to Chronik")
	want("shop-orders", "{}", "401")
	if kept := o.value("JSON.stringify([localStorage, sessionStorage, document.cookie])"); kept != `[{},{},""]` {
		o.tb.Errorf("scripts of the page can read %s", kept)
	}
}

// outsider signs in with a token that lacks the claim of the groups.
func (o office) outsider() {
	o.do("Network.clearBrowserCookies", map[string]any{}) // the provider remembers the last user
	o.signOn("Who are you?")
	o.fill("Name", "dora")
	o.click("Continue")
	o.arriveAt("There is no topic that you may see")
	o.waitFor("You are signed in as dora. You are in no user group.")
	if !strings.Contains(o.c.Logs(), "principal=User:dora name=groups") {
		o.tb.Error("the log does not name the missing claim")
	}
}
