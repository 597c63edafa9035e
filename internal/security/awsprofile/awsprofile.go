// Package awsprofile reads the profiles in Amazon's shared files, by default ~/.aws/credentials and ~/.aws/config.
// No error contains text of these files.
package awsprofile

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chronik/internal/base/textfile"
)

// Profile has the first word of each setting of a profile, by its name in lower case.
type Profile map[string]string

// Selected returns the name of the profile that the environment selects.
func Selected() string { return cmp.Or(os.Getenv("AWS_PROFILE"), "default") }

// Credentials returns a profile of the shared credentials file.
func Credentials(name string) (Profile, error) {
	return read("AWS_SHARED_CREDENTIALS_FILE", "credentials", name)
}

// Settings returns what both files say about a profile. A file that cannot be read says nothing.
func Settings(name string) Profile {
	sections := []string{"profile " + name}
	if name == "default" {
		sections = append(sections, name)
	}
	config, _ := read("AWS_CONFIG_FILE", "config", sections...)
	credentials, _ := Credentials(name)

	all := Profile{}
	maps.Copy(all, config)
	maps.Copy(all, credentials)
	return all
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
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	p, found := parse(string(text), sections)
	if !found {
		return nil, fmt.Errorf("%s: there is no profile %s", path, sections[0])
	}
	return p, nil
}

func parse(text string, sections []string) (_ Profile, found bool) {
	p, inside := Profile{}, false
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if header, ok := strings.CutPrefix(line, "["); ok {
			name, _, _ := strings.Cut(header, "]")
			inside = slices.Contains(sections, strings.Join(strings.Fields(name), " "))
			found = found || inside
			continue
		}

		// A line of comment gives a name that begins with # or ;, and so it has no effect.
		delimiter := strings.IndexAny(line, "=:")
		if !inside || delimiter < 0 {
			continue
		}
		if words := strings.Fields(line[delimiter+1:]); len(words) > 0 { // a comment may follow the first word
			p[strings.ToLower(strings.TrimSpace(line[:delimiter]))] = words[0]
		}
	}
	return p, found
}
