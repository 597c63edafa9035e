package profile

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/connect"
)

// isolate gives the test a working directory and an environment without a cluster. It returns the profiles' path.
func isolate(t *testing.T) string {
	t.Helper()
	t.Chdir(t.TempDir())
	path := filepath.Join(t.TempDir(), "profiles.toml")
	t.Setenv("CHRONIK_TEST_PROFILES", path)
	for _, name := range []string{"CHRONIK_BOOTSTRAP", "CHRONIK_CLIENT", "CHRONIK_REGISTRY"} {
		t.Setenv(name, "")
	}
	return path
}

// execute runs a command line. No command of this package connects to a cluster.
func execute(t *testing.T, line string) (stdout, stderr string, err error) {
	t.Helper()
	var out, errs strings.Builder
	c := Command()
	c.SetArgs(strings.Fields(line))
	c.SetOut(&out)
	c.SetErr(&errs)
	err = c.ExecuteContext(t.Context())
	return out.String(), errs.String(), err
}

func succeed(t *testing.T, line string) (stdout, stderr string) {
	t.Helper()
	stdout, stderr, err := execute(t, line)
	testkit.NoErr(t, err)
	return stdout, stderr
}

func describeJSON(t *testing.T, name string) (d description) {
	t.Helper()
	out, _ := succeed(t, "describe --json "+name)
	testkit.NoErr(t, json.Unmarshal([]byte(out), &d))
	return d
}

func TestCreateWarnsIfItsFileNamesAnotherCluster(t *testing.T) {
	isolate(t)
	testkit.NoErr(t, os.WriteFile("c.properties", []byte("bootstrap.servers=127.0.0.1:1,127.0.0.1:2"), 0o600))

	if _, warning := succeed(t, "create same --client c.properties --bootstrap 127.0.0.1:2"); warning != "" {
		t.Errorf("a broker of the file causes a warning: %s", warning)
	}
	_, warning := succeed(t, "create other --client c.properties --bootstrap 127.0.0.1:3")

	d := describeJSON(t, "other")
	if d.Bootstrap != "127.0.0.1:3" || !filepath.IsAbs(d.Client) {
		t.Errorf("the profile is %+v, want the address of the flag and an absolute path", d.row)
	}
	testkit.Golden(t, "warning", warning, testkit.MaskValue(d.Client, "<file>"))
}

func TestOtherCommandsLeaveTheCurrentProfile(t *testing.T) {
	isolate(t)
	succeed(t, "create prod --bootstrap 127.0.0.1:4")
	succeed(t, "use prod")

	for _, c := range []struct {
		line  string
		fails bool
	}{
		{"create test --bootstrap 127.0.0.1:5", false},
		{"create prod --bootstrap 127.0.0.1:5", true},
		{"use test --none", true},
		{"use absent", true},
		{"delete test", false},
	} {
		if _, _, err := execute(t, c.line); (err != nil) != c.fails {
			t.Errorf("%s: the error is %v", c.line, err)
		}

		all := testkit.Must(connect.ReadProfiles())
		if all.Current != "prod" || all.ByName["prod"].Bootstrap != "127.0.0.1:4" {
			t.Fatalf("after %s, the profiles are %+v", c.line, all)
		}
	}
}

func TestEnvironmentOverridesTheCurrentProfile(t *testing.T) {
	isolate(t)
	succeed(t, "create prod --bootstrap 127.0.0.1:4")
	succeed(t, "create test --bootstrap 127.0.0.1:5")
	t.Setenv("CHRONIK_PROFILE", "prod")

	if _, warning := succeed(t, "use prod"); warning != "" {
		t.Errorf("the same profile causes a warning: %s", warning)
	}
	_, warning := succeed(t, "use test")
	testkit.Golden(t, "warning", warning)

	if d := describeJSON(t, ""); d.Name != "prod" || d.Current {
		t.Errorf("describe shows %+v, want the profile of the environment", d.row)
	}
}

func TestListHidesTheValuesOfAnInvalidProfile(t *testing.T) {
	const text = "[profiles.edited]\nbootstrap = '127.0.0.1:1'\nregistry = 'http://anna:hunter2@127.0.0.1'\n" +
		"[profiles.valid]\nbootstrap = '127.0.0.1:2'\n"
	testkit.NoErr(t, os.WriteFile(isolate(t), []byte(text), 0o600))

	out, warning := succeed(t, "list")
	if strings.Contains(out+warning, "hunter2") || warning == "" {
		t.Errorf("want a warning and no password: %s%s", out, warning)
	}
	testkit.Golden(t, "table", out)
}
