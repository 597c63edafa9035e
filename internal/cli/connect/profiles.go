package connect

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/textfile"
	"chronik/internal/base/vfs"
)

// Profile has the addresses of a cluster. It has no secrets: the credentials stay in the client properties file.
type Profile struct {
	// Bootstrap is the addresses of brokers, separated by commas.
	Bootstrap string `toml:"bootstrap"`
	// Client is the path of a client properties file. It may be empty.
	Client string `toml:"client,omitempty"`
	// Registry is the URLs of the schema registry, separated by commas. It may be empty.
	Registry string `toml:"registry,omitempty"`
}

// Check returns an error if p lacks an address, or has a secret. The error contains no value.
func (p Profile) Check() error {
	switch {
	case strings.Contains(p.Bootstrap+p.Registry, "@"):
		return errors.New("an address has credentials, which belong in the client properties file")
	case len(seedsOf(p.Bootstrap)) == 0:
		return errors.New("there is no bootstrap address")
	}
	return nil
}

// Profiles is the content of the user's profiles file.
type Profiles struct {
	// Path is the file, which need not exist. It is empty if the user has no configuration directory.
	Path string `toml:"-"`
	// Current is the profile of commands for which nothing else selects a cluster. It may be empty.
	Current string             `toml:"current,omitempty"`
	ByName  map[string]Profile `toml:"profiles,omitempty"`
}

const (
	maxProfilesFile = 1 << 20
	profilesHeader  = "# The profiles of the chronik command. 'chronik profile' rewrites this file without comments.\n"
)

var profileName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// CheckProfileName refuses a name that would need quotes in a shell.
func CheckProfileName(name string) error {
	if !profileName.MatchString(name) {
		return fmt.Errorf("the name %q: want up to 64 letters, digits, '.', '_' and '-', beginning with a letter or "+
			"a digit", name)
	}
	return nil
}

// profilesPath returns the path of the profiles file, or "" if the user has no configuration directory.
func profilesPath() string {
	if path := os.Getenv("CHRONIK_TEST_PROFILES"); path != "" { // see testkit
		return path
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "chronik", "profiles.toml")
}

// ReadProfiles reads the user's profiles. A user without the file has none.
func ReadProfiles() (*Profiles, error) {
	all := &Profiles{Path: profilesPath(), ByName: map[string]Profile{}}
	// Under sudo or in a container, HOME may be a directory of another user. That must not stop each command.
	if _, err := os.Lstat(all.Path); err != nil {
		return all, nil //nolint:nilerr // see above
	}

	data, err := vfs.ReadFile(vfs.Default, all.Path, maxProfilesFile)
	if err != nil {
		return nil, fmt.Errorf("cannot read the profiles: %w", err)
	}
	if data, err = textfile.Decode(data); err != nil {
		return nil, hint.With(fmt.Errorf("%s: %w", all.Path, err), "save the file as UTF-8")
	}
	if err := toml.NewDecoder(bytes.NewReader(data)).DisallowUnknownFields().Decode(all); err != nil {
		return nil, hint.With(syntaxError(all.Path, err), `the file has current = "NAME", and for each profile a `+
			"table [profiles.NAME] with bootstrap, client and registry, each a string in quotes")
	}
	return all, nil
}

// syntaxError names the line of an error. It omits the parser's text, which may cite a secret that was put there.
func syntaxError(path string, err error) error {
	if unknown, ok := errors.AsType[*toml.StrictMissingError](err); ok && len(unknown.Errors) > 0 {
		line, _ := unknown.Errors[0].Position()
		return fmt.Errorf("%s:%d: unknown key %s", path, line, strings.Join(unknown.Errors[0].Key(), "."))
	}
	if invalid, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, _ := invalid.Position()
		return fmt.Errorf("%s:%d: invalid TOML, a repeated key, or a value that is not a string", path, line)
	}
	return fmt.Errorf("%s: invalid TOML, or a repeated key", path)
}

// Names returns the sorted names of the profiles.
func (all *Profiles) Names() []string { return slices.Sorted(maps.Keys(all.ByName)) }

// Missing returns an error if there is no profile with this name.
func (all *Profiles) Missing(name string) error {
	if _, ok := all.ByName[name]; ok {
		return nil
	}
	return hint.With(fmt.Errorf("there is no profile %q%s", name, config.DidYouMean(name, all.Names())),
		"'chronik profile list' shows the profiles, and 'chronik profile use' selects the current one")
}

// Get returns a valid profile, with the absolute path of its client properties file.
func (all *Profiles) Get(name string) (Profile, error) {
	if err := all.Missing(name); err != nil {
		return Profile{}, err
	}
	p := all.ByName[name]
	if err := p.Check(); err != nil {
		return Profile{}, fmt.Errorf("%s: profile %s: %w", all.Path, name, err)
	}

	// The command writes absolute paths. These forms come from an editor.
	home, err := os.UserHomeDir()
	if rest, ok := strings.CutPrefix(p.Client, "~/"); ok && err == nil {
		p.Client = filepath.Join(home, rest)
	} else if p.Client != "" && !filepath.IsAbs(p.Client) {
		p.Client = filepath.Join(filepath.Dir(all.Path), p.Client)
	}
	return p, nil
}

// UpdateProfiles applies a change to the profiles file. Concurrent commands lose no change, and a reader sees either
// the old or the new file.
func UpdateProfiles(change func(*Profiles) error) error {
	path := profilesPath()
	if path == "" {
		return errors.New("there is no configuration directory for the profiles: set the environment variable HOME")
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("cannot write the profiles: %w", err)
	}
	lock, err := lockProfiles(path + ".lock")
	if err != nil {
		return fmt.Errorf("cannot lock the profiles: %w", err)
	}
	defer func() { _ = lock.Close() }() // the file is empty

	all, err := ReadProfiles()
	if err != nil {
		return err
	}
	if err := change(all); err != nil {
		return err
	}
	data, err := toml.Marshal(all)
	if err == nil {
		err = replaceFile(path, append([]byte(profilesHeader), data...))
	}
	if err != nil {
		return fmt.Errorf("cannot write the profiles: %w", err)
	}
	return nil
}

// lockProfiles waits a few seconds for another command that changes the profiles.
func lockProfiles(path string) (io.Closer, error) {
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		lock, err := vfs.Default.Lock(path)
		if _, final := errors.AsType[*os.PathError](err); err == nil || final || time.Now().After(deadline) {
			return lock, err
		}
	}
}

// replaceFile writes a file atomically, with mode 0600. A symbolic link, as in a repository of dotfiles, stays one.
func replaceFile(path string, data []byte) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return vfs.ReplaceFile(path, data, 0o600, nil)
}

// CompleteProfiles completes the name of a profile.
func CompleteProfiles(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	all, err := ReadProfiles()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	names := slices.DeleteFunc(all.Names(), func(name string) bool { return CheckProfileName(name) != nil })
	return names, cobra.ShellCompDirectiveNoFileComp
}
