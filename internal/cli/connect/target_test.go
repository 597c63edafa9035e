package connect

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"chronik/internal/base/testkit"
)

// withProfiles gives the test a working directory, and a profiles file with this text.
func withProfiles(t *testing.T, text string) string {
	t.Helper()
	dir := t.TempDir()
	t.Chdir(dir)
	path := filepath.Join(dir, "profiles.toml")
	t.Setenv("CHRONIK_TEST_PROFILES", path)
	for _, name := range []string{"CHRONIK_BOOTSTRAP", "CHRONIK_CLIENT", "CHRONIK_REGISTRY"} {
		t.Setenv(name, "")
	}
	testkit.NoErr(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// resolved returns the brokers, the user, the registry and its user for a command line, which may begin with
// environment variables. It connects to nothing.
func resolved(t *testing.T, line string) (target, warnings string) {
	t.Helper()
	args := strings.Fields(line)
	for len(args) > 0 && strings.HasPrefix(args[0], "CHRONIK_") {
		name, value, _ := strings.Cut(args[0], "=")
		t.Setenv(name, value)
		args = args[1:]
	}
	var b Bootstrap
	var errs strings.Builder
	c := &cobra.Command{}
	b.RegisterLocal(c)
	c.Flags().String("admin", "", "")
	c.Flags().String("registry", "", "")
	c.SetContext(t.Context())
	c.SetErr(&errs)
	testkit.NoErr(t, c.ParseFlags(args))
	if err := ResolveTarget(c, nil); err != nil {
		return "error", err.Error()
	}
	seeds, _, err := b.Options(c.Context())
	testkit.NoErr(t, err)
	registry := testkit.Must(NamedRegistry(c))
	target = fmt.Sprintf("%s@%s", userOf(ClientFileOf(c.Context())), strings.Join(seeds, ","))
	if registry.URLs != "" {
		target += fmt.Sprintf(" %s@%s", userOf(registry.File), registry.URLs)
	}
	return strings.ReplaceAll(target, "127.0.0.1", ""), errs.String() + registry.Warning
}

func TestPrecedence(t *testing.T) {
	withProfiles(t, `current = "prod"
[profiles.prod]
bootstrap = "127.0.0.1:1"
client = "prod"
registry = "127.0.0.1:11"
[profiles.stage]
bootstrap = "127.0.0.1:2"`)
	for user, more := range map[string]string{
		"prod": "", "bare": "", "old": "bootstrap.servers=127.0.0.1:3\nschema.registry.url=127.0.0.1:13",
	} {
		text := "security.protocol=SASL_PLAINTEXT\nsasl.password=secret\nsasl.username=" + user + "\n" + more
		testkit.NoErr(t, os.WriteFile(user, []byte(text), 0o600))
	}
	const prod, old = "prod@:1 prod@:11", "old@:3 old@:13"
	for _, c := range []struct {
		line, want string
		warns      bool
	}{
		{"", prod, false},
		{"--profile stage", "@:2", false},
		{"CHRONIK_PROFILE=stage", "@:2", false},
		{"CHRONIK_PROFILE=stage --profile prod", prod, false},
		{"CHRONIK_PROFILE=", "@:9092", false},
		{"--profile prod --client bare", "bare@:1 bare@:11", false},
		{"--profile prod --admin 127.0.0.1:5", prod, false},
		{"--profile prod --registry 127.0.0.1:5", "prod@:1 prod@:5", false},
		{"--registry 127.0.0.1:11", prod, false},

		// Other addresses do not get the credentials of the profile.
		{"-b 127.0.0.1:4", "@:4", false},
		{"--bootstrap-server 127.0.0.1:4 --command-config bare", "bare@:4", false},
		{"CHRONIK_PROFILE=prod --brokers 127.0.0.1:4", "@:4", false},
		{"--admin 127.0.0.1:5", "@:9092", false},
		{"--local dir", "@" + localSeed, false},
		{"--registry 127.0.0.1:5", "prod@:1 @:5", false},
		{"--client old", old, false},
		{"CHRONIK_PROFILE= CHRONIK_BOOTSTRAP=127.0.0.1:4", "@:4", false},
		{"CHRONIK_PROFILE= CHRONIK_CLIENT=old CHRONIK_BOOTSTRAP=localhost:3", old, false},

		{"CHRONIK_REGISTRY=127.0.0.1:5", "prod@:1 @:5", true},
		{"CHRONIK_REGISTRY=127.0.0.1:5 --profile stage", "@:2", true},
		{"CHRONIK_REGISTRY=127.0.0.1:5 --client old", old, true},
		{"CHRONIK_BOOTSTRAP=127.0.0.1:4", "@:4", true},
		{"CHRONIK_BOOTSTRAP=127.0.0.1:1", "@:1", true},
		{"CHRONIK_BOOTSTRAP=127.0.0.1:4 --profile prod", prod, true},
		{"CHRONIK_CLIENT=old --profile stage", "@:2", true},
		{"CHRONIK_CLIENT=old CHRONIK_BOOTSTRAP=127.0.0.1:4", old, true},
		{"--client bare", "bare@:9092", true},

		{"--profile prod --brokers 127.0.0.1:4", "error", true},
		{"--profile prod --local dir", "error", true},
		{"--brokers 127.0.0.1:4 --local dir", "error", true},
		{"CHRONIK_PROFILE=prd", "error", true},
	} {
		t.Run(c.line, func(t *testing.T) {
			got, warning := resolved(t, c.line)
			if got != c.want || (warning != "") != c.warns {
				t.Errorf("got %s and %q, want %s", got, warning, c.want)
			}
			if c.warns {
				testkit.Golden(t, "", warning)
			}
		})
	}
}

func TestProfilesFileAsPeopleSaveIt(t *testing.T) {
	const head = "current = 'a'\r\n[profiles.a]\r\n"
	for text, want := range map[string]string{
		"\ufeff" + head + "bootstrap = '127.0.0.1:1'\r\n": "@:1",
		"":                                       "@:9092",
		head + "password = 'secret'":             "error",
		head + "bootstrap = secret":              "error",
		head + "bootstrap = ['secret']":          "error",
		head + "bootstrap = 'a:secret@[::1]:1'":  "error",
		head + "bootstrap = '[::1]:1'\nclient=1": "error",
		head:                                     "error",
		"current = 'gone'":                       "error",
	} {
		withProfiles(t, text)
		got, message := resolved(t, "")
		if got != want || strings.Contains(message, "secret") {
			t.Errorf("%q: got %s %s, want %s", text, got, message, want)
		}
		testkit.Golden(t, strconv.Quote(text), message)
		if got, message := resolved(t, "CHRONIK_BOOTSTRAP=127.0.0.1:1"); got != "@:1" {
			t.Errorf("%q stops a command that needs no profile: %s", text, message)
		}
	}
}

func TestConcurrentProfileUpdates(t *testing.T) {
	path := withProfiles(t, "")
	testkit.NoErr(t, os.Chmod(path, 0o644))
	var updates sync.WaitGroup
	for i := range 8 {
		updates.Go(func() {
			err := UpdateProfiles(func(all *Profiles) error {
				all.ByName[fmt.Sprint("eu.", i)] = Profile{Bootstrap: "127.0.0.1:1"}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	updates.Wait()
	if names := testkit.Must(ReadProfiles()).Names(); len(names) != 8 {
		t.Errorf("the profiles are %v", names)
	}
	if mode := testkit.Must(os.Stat(path)).Mode(); mode != 0o600 && runtime.GOOS != "windows" {
		t.Errorf("the mode is %v", mode)
	}
}

func TestDevelopersProfilesAreHidden(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("HOME", dir)
	t.Setenv("XDG_CONFIG_HOME", dir)
	if path := profilesPath(); strings.HasPrefix(path, dir) {
		t.Errorf("tests read %s", path)
	}
}
