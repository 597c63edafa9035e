package clientconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl/aws"

	"chronik/internal/base/hint"
	"chronik/internal/base/textfile"
)

const awsAdvice = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write the keys to ~/.aws/credentials; " +
	"the role of an instance or a pod is not used"

// readMSK reads the options of IAMLoginModule. An ignored option could lead to a login as another identity, so all
// unknown ones are errors.
func (r *reader) readMSK(l login) error {
	for _, option := range slices.Sorted(maps.Keys(l.options)) {
		if option != "awsProfileName" {
			return r.errorf("sasl.jaas.config",
				"remove it; for a role, write its temporary keys to ~/.aws/credentials, which is read at each login",
				"chronik does not support the option %s of %s, only awsProfileName", option, AWSMSKIAM)
		}
	}
	r.f.AWSProfile = l.options["awsProfileName"]
	return nil
}

// awsKeys returns the keys for one login. A profile that the client file names comes first, then the environment, then
// the usual profile. It asks no server, such as the metadata service of an instance.
func (f *File) awsKeys(context.Context) (aws.Auth, error) {
	keys := aws.Auth{
		AccessKey:    os.Getenv("AWS_ACCESS_KEY_ID"),
		SecretKey:    os.Getenv("AWS_SECRET_ACCESS_KEY"),
		SessionToken: os.Getenv("AWS_SESSION_TOKEN"),
	}
	if f.AWSProfile == "" && keys.AccessKey+keys.SecretKey != "" {
		if keys.AccessKey == "" || keys.SecretKey == "" {
			return aws.Auth{}, hint.With(errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set"),
				"set both or none")
		}
		return keys, nil
	}
	keys, err := readProfile(cmp.Or(f.AWSProfile, os.Getenv("AWS_PROFILE"), "default"))
	if err != nil {
		return aws.Auth{}, hint.With(fmt.Errorf("no keys for %s: %w", AWSMSKIAM, err), awsAdvice)
	}
	return keys, nil
}

// readProfile reads the keys of a profile from the shared credentials file.
func readProfile(profile string) (aws.Auth, error) {
	path := os.Getenv("AWS_SHARED_CREDENTIALS_FILE")
	if path == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return aws.Auth{}, err
		}
		path = filepath.Join(home, ".aws", "credentials")
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return aws.Auth{}, err
	}
	keys, err := parseProfile(data, profile)
	if err != nil {
		return aws.Auth{}, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}

// parseProfile finds the keys of a profile in a shared credentials file. Errors do not contain its text.
func parseProfile(data []byte, profile string) (aws.Auth, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return aws.Auth{}, err
	}
	values := map[string]string{}
	found, inside := false, false
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if header, ok := strings.CutPrefix(line, "["); ok {
			name, _, _ := strings.Cut(header, "]")
			inside = strings.TrimSpace(name) == profile
			found = found || inside
			continue
		}
		// A line of comment gives a name that begins with # or ;, and so it has no effect.
		name, value, _ := strings.Cut(line, "=")
		if words := strings.Fields(value); inside && len(words) > 0 {
			values[strings.ToLower(strings.TrimSpace(name))] = words[0] // keys have no blanks, and a comment may follow
		}
	}
	keys := aws.Auth{
		AccessKey:    values["aws_access_key_id"],
		SecretKey:    values["aws_secret_access_key"],
		SessionToken: values["aws_session_token"],
	}
	switch {
	case !found:
		return aws.Auth{}, fmt.Errorf("there is no profile %s", profile)
	case values["role_arn"] != "":
		return aws.Auth{}, fmt.Errorf("the profile %s has role_arn, which chronik does not support", profile)
	case keys.AccessKey == "" || keys.SecretKey == "":
		return aws.Auth{}, fmt.Errorf("the profile %s needs aws_access_key_id and aws_secret_access_key", profile)
	}
	return keys, nil
}
