// Package awsprofile reads the profiles in Amazon's shared files, by default ~/.aws/credentials and ~/.aws/config.
// No error contains text of these files.
package awsprofile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/ini.v1"

	"chronik/internal/base/textfile"
)

// Profile has the settings of a profile, by their names in lower case.
type Profile map[string]string

// Selected returns the name of the profile that the environment selects.
func Selected() string { return cmp.Or(os.Getenv("AWS_PROFILE"), "default") }

// Credentials returns a profile of the shared credentials file.
func Credentials(name string) (Profile, error) {
	return read("AWS_SHARED_CREDENTIALS_FILE", "credentials", name)
}

// Settings returns what both files say about a profile. A file that cannot be read says nothing. A malformed one is an
// error, because it may name a role.
func Settings(name string) (Profile, error) {
	sections := []string{"profile " + name}
	if name == "default" {
		sections = append(sections, name)
	}
	config, configErr := read("AWS_CONFIG_FILE", "config", sections...)
	credentials, credentialsErr := Credentials(name)
	for _, err := range []error{configErr, credentialsErr} {
		if errors.Is(err, errMalformed) {
			return nil, err
		}
	}

	all := Profile{}
	maps.Copy(all, config)
	maps.Copy(all, credentials)
	return all, nil
}

// AssumesRole reports whether the profile stands for a role. Its keys are then those of another identity.
func (p Profile) AssumesRole() bool { return p["role_arn"] != "" }

// NamesIdentity reports whether the profile has credentials or says where to get them, and not only a region, say.
func (p Profile) NamesIdentity() bool {
	for name := range p {
		if strings.HasPrefix(name, "sso_") {
			return true
		}
	}
	return p.AssumesRole() || p["aws_access_key_id"]+p["aws_secret_access_key"]+p["credential_process"] != ""
}

// read returns the settings in some sections of the file that the environment variable names, or else of ~/.aws/file.
func read(variable, file string, sections ...string) (Profile, error) {
	path := os.Getenv(variable)
	if path == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return nil, err
		}
		path = filepath.Join(home, ".aws", file)
	}

	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	p, err := parse(data, sections)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return p, nil
}

var errMalformed = errors.New("a [PROFILE], a name or a quote is incomplete")

func parse(data []byte, sections []string) (Profile, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}
	options := ini.LoadOptions{InsensitiveKeys: true, IgnoreContinuation: true, SkipUnrecognizableLines: true}
	file, err := ini.LoadSources(options, text)
	if err != nil {
		return nil, errMalformed // err has the line, which may be a secret
	}

	p, missing := Profile{}, fmt.Errorf("there is no profile %s", sections[0])
	for _, section := range file.Sections() {
		if slices.Contains(sections, strings.Join(strings.Fields(section.Name()), " ")) {
			maps.Copy(p, section.KeysHash())
			missing = nil
		}
	}
	return p, missing
}
