//go:build integration

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
)

// loginScene starts a node that wants passwords, and changes to an empty directory. It returns the flag for --local.
func loginScene(t *testing.T) (o *operator, local string) {
	o = &operator{t: t}
	dir := t.TempDir()
	o.shows("cert ca --out " + dir)
	o.shows("cert node --ca " + dir + " --out " + dir + "/node")
	settings := map[string]string{
		"kafka.security": "sasl_ssl", "tls.ca": dir + "/ca.crt", "tls.cert": dir + "/node/node.crt",
		"tls.key": dir + "/node/node.key", "raft.tls": "off", "admin.security": "open",
	}
	o.kafka, _ = startNodeWith(t, settings)
	local = " --local " + settings["node.data_dir"]
	o.await("the node has its cluster", func() bool {
		_, code := o.run("user list"+local, "")
		return code == 0
	})
	t.Chdir(t.TempDir())
	return o, local
}

func textOf(path string) string { return string(testkit.Must(os.ReadFile(path))) }

func TestPasswordGoesToAPrivateFile(t *testing.T) {
	o, local := loginScene(t)
	const asAdmin = " --client admin.properties"

	create := "user create admin --superuser --out admin.properties" + local
	out := o.says(create)
	first := textOf("admin.properties")
	if strings.Contains(out, testkit.Must(clientconfig.Read("admin.properties")).Password) {
		t.Error("the command prints the password")
	}

	// A refused command keeps the password and the file.
	o.check(create, 1, []string{"already"})
	o.refuses("user create billing --out admin.properties" + asAdmin)
	o.refuses("user password admin --out missing/admin.properties" + asAdmin)
	o.refuses("user password admin --out ." + asAdmin)
	o.refuses("user password admin --print python --out admin.properties" + asAdmin)
	o.misused("user password admin --out=" + asAdmin)
	o.misused("user password admin --force" + asAdmin)
	if textOf("admin.properties") != first || strings.Contains(o.shows("user list"+asAdmin), "billing") {
		t.Error("a refused command has changed something")
	}

	// The file in use gets a new password through a link, and keeps its other settings.
	testkit.NoErr(t, os.WriteFile("admin.properties", []byte(first+"acks=all\n"), 0))
	testkit.NoErr(t, os.Chmod("admin.properties", 0o644))
	testkit.NoErr(t, os.Symlink("admin.properties", "link"))
	o.says("user password admin --print java --out link --json" + asAdmin)
	if now := textOf("admin.properties"); strings.HasPrefix(now, first) || !strings.HasSuffix(now, "acks=all\n") {
		t.Errorf("the file has:\n%s", now)
	}

	for _, format := range append(clientconfig.Formats(), "password") {
		rest := " " + format + " --print " + format + " --out " + format + asAdmin
		o.shows("user create" + rest)
		before := textOf(format)
		if format == "password" { // such a file does not show whose password it has
			o.check("user password"+rest, 1, []string{"exists", "--force"})
			rest += " --force"
		}
		if o.shows("user password" + rest); textOf(format) == before {
			t.Errorf("%s has the old password", format)
		}
	}
	o.check("user create other --print password --out password"+asAdmin, 1, []string{"exists"})
	o.check("user password admin --print password --out admin.properties"+asAdmin, 1, []string{"exists"})
	o.shows("user password password --password-file password --out java --force" + asAdmin)
	if want := testkit.Must(clientconfig.Read("java")).Password + "\n"; textOf("password") != want {
		t.Errorf("--print password has written %q, want %q", textOf("password"), want)
	}
	o.shows("user password java --out go --force" + asAdmin)
	o.shows("topic list --client go")

	files := testkit.Must(filepath.Glob("*"))
	for _, name := range files {
		if mode := testkit.Must(os.Stat(name)).Mode(); mode != 0o600 || strings.Contains(name, ".new") {
			t.Errorf("%s is there, with the mode %v", name, mode)
		}
	}
}

func TestRedirectedPassword(t *testing.T) {
	o, local := loginScene(t)
	o.shows("user create admin --superuser" + local)
	redirect := func(line string, mode os.FileMode) (code int, errs string) {
		f := testkit.Must(os.Create("admin.properties"))
		defer func() { testkit.NoErr(t, f.Close()) }()
		testkit.NoErr(t, f.Chmod(mode))
		var text strings.Builder
		return Run(t.Context(), o.args(line), strings.NewReader("typed"), f, &text), text.String()
	}

	for _, c := range []struct {
		flags   string
		mode    os.FileMode
		refused bool
	}{
		{"", 0o644, true},
		{"--json", 0o644, true},
		{"--print java", 0o644, true},
		{"--password-file -", 0o644, false},
		{"--print java", 0o640, false},
	} {
		code, errs := redirect("user password admin "+c.flags+local, c.mode)
		written := testkit.Must(os.ReadFile("admin.properties"))
		if (code != 0) != c.refused || (len(written) == 0) != c.refused {
			t.Errorf("%q with the mode %v: exit code %d, %d bytes: %s", c.flags, c.mode, code, len(written), errs)
		}
	}

	// The refusal comes before the change.
	_, errs := redirect("user create ada"+local, 0o644)
	o.golden("a public file", errs)
	o.shows("user create ada" + local)

	// The shell has emptied the file in use. The hint says what to do.
	_, errs = redirect("user password admin --print java --client admin.properties", 0o600)
	o.golden("an empty file", linesWith(errs, "hint"))
	o.shows("user password admin --out admin.properties" + local)
	o.shows("user list --client admin.properties")
}

func TestMisspelledUserGetsANote(t *testing.T) {
	o, local := loginScene(t)
	o.shows("user create shop" + local)

	o.says("acl create --user shopp --consume orders --deny"+local, "note")
	o.says("acl create --user CN=till --produce orders"+local, "note")
	o.check("acl explain --user shopp --consume orders"+local, 1, []string{"did you mean shop?"})
	o.check("acl delete --user Shop"+local, 1, []string{"did you mean shop?"})
	o.shows("acl list --principal User:shops"+local, "did you mean shop?")
	o.shows("user alter sho --superuser"+local, "did you mean shop?")

	for _, line := range []string{
		"acl create --user shop --user * --user ANONYMOUS --principal Group:shops --consume orders",
		"acl create --user CN=till --produce refunds", "acl list --user shopp", "acl delete --user shopp",
	} {
		if out := o.shows(line + local); strings.Contains(out, "note") {
			t.Errorf("%s: %s", line, out)
		}
	}
}

// Rule A43.
func TestACLsEndWithTheirUser(t *testing.T) {
	o, local := loginScene(t)
	o.shows("user create admin --superuser --out admin.properties" + local)
	o.shows("user create manager --out manager.properties" + local)
	o.shows("acl create --user manager --cluster --operation All" + local)
	o.shows("acl mode on --client admin.properties")

	o.shows("user create billing" + local)
	o.shows("user alter CN=ops --superuser" + local) // it has no password
	for user, topic := range map[string]string{"billing": "of-billing", "CN=ops": "of-ops", "CN=shop": "of-shop"} {
		o.shows("acl create --operation Read --topic " + topic + " --user " + user + local)
		o.shows("acl create --operation Write --topic closed --deny --user " + user + local)
	}
	o.shows("user delete billing --yes"+local, "of-billing")
	o.shows("user delete CN=ops --yes"+local, "of-ops")

	// The user that this command makes and deletes again has the name of a certificate.
	o.check("user create CN=shop --superuser --client manager.properties", 1, nil)

	left := o.shows("acl list"+local, "of-shop")
	if strings.Count(left, "of-") != 1 || strings.Count(left, "closed") != 3 {
		t.Errorf("the ACLs are:\n%s", left)
	}
	if users := o.shows("user list" + local); strings.Contains(users, "CN=") || strings.Contains(users, "billing") {
		t.Errorf("the users are:\n%s", users)
	}
}
