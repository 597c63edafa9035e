package clientconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/twmb/franz-go/pkg/sasl/aws"

	"chronik/internal/base/hint"
	"chronik/internal/security/awsprofile"
)

const awsAdvice = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write the keys to ~/.aws/credentials; " +
	"the role of an instance or a pod is not used"

// readMSK reads the options of IAMLoginModule. An ignored option could lead to a login as another identity, so all
// unknown ones are errors.
func (r *reader) readMSK(l login) error {
	for _, option := range slices.Sorted(maps.Keys(l.options)) {
		if option != "awsProfileName" {
			return r.errorf("sasl.jaas.config",
				"remove it; for a role, write its temporary keys to ~/.aws/credentials, which is read for "+
					"each authentication",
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
	keys, err := readProfile(cmp.Or(f.AWSProfile, awsprofile.Selected()))
	if err != nil {
		return aws.Auth{}, hint.With(fmt.Errorf("no keys for %s: %w", AWSMSKIAM, err), awsAdvice)
	}
	return keys, nil
}

// readProfile reads the keys of a profile from the shared credentials file.
func readProfile(name string) (aws.Auth, error) {
	settings, err := awsprofile.Settings(name)
	if err != nil {
		return aws.Auth{}, err
	}
	if settings.AssumesRole() {
		return aws.Auth{}, fmt.Errorf("the profile %s has role_arn, which chronik does not support", name)
	}
	profile, err := awsprofile.Credentials(name)
	if err != nil {
		return aws.Auth{}, err
	}

	keys := aws.Auth{
		AccessKey:    profile["aws_access_key_id"],
		SecretKey:    profile["aws_secret_access_key"],
		SessionToken: profile["aws_session_token"],
	}
	if keys.AccessKey == "" || keys.SecretKey == "" {
		return aws.Auth{}, fmt.Errorf("the profile %s needs aws_access_key_id and aws_secret_access_key", name)
	}
	return keys, nil
}
