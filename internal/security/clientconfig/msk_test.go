package clientconfig

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
)

const (
	msk = "security.protocol=SASL_SSL\nsasl.mechanism=AWS_MSK_IAM\n" +
		"sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler\n" +
		"sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required"

	profiles = `[default]
aws_access_key_id = USUAL
aws_secret_access_key = geheim
# aws_session_token = old

[ billing ] ; with temporary keys
AWS_ACCESS_KEY_ID=BILLING # until Monday
aws_secret_access_key=geheim
aws_session_token=a/b==

[half]
aws_secret_access_key=geheim

[role]
aws_access_key_id=SOURCE
aws_secret_access_key=geheim
role_arn=arn:aws:iam::1:role/billing
`
)

// newHome hides the user's own keys, and returns the path of a shared credentials file with the profiles.
func newHome(t *testing.T) string {
	t.Helper()
	for _, name := range []string{
		"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_PROFILE", "AWS_SHARED_CREDENTIALS_FILE",
		"AWS_CONFIG_FILE",
	} {
		t.Setenv(name, "")
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	testkit.NoErr(t, os.Mkdir(filepath.Join(home, ".aws"), 0o700))
	return write(t, filepath.Join(home, ".aws", "credentials"), profiles)
}

func readText(t *testing.T, text string) (*File, error) {
	t.Helper()
	return Read(write(t, filepath.Join(t.TempDir(), "client.properties"), text))
}

// signer returns the access key and the token in the first message of a login. It opens no connection.
func signer(t *testing.T, f *File) (string, error) {
	t.Helper()
	_, message, err := f.SASL().Authenticate(t.Context(), "b-1.example.kafka.eu-west-1.amazonaws.com:9098")
	if err != nil {
		return "", err
	}
	var fields map[string]string
	testkit.NoErr(t, json.Unmarshal(message, &fields))
	key, _, _ := strings.Cut(fields["x-amz-credential"], "/")
	return strings.TrimSpace(key + " " + fields["x-amz-security-token"]), nil
}

// TestMSKKeys checks the order of the sources of keys, and that errors have advice and no secret.
func TestMSKKeys(t *testing.T) {
	const keys = "AWS_ACCESS_KEY_ID=ENV AWS_SECRET_ACCESS_KEY=geheim AWS_SESSION_TOKEN=t"
	t.Chdir(t.TempDir())
	write(t, "other", "\ufeff"+strings.NewReplacer("USUAL", "OTHER", "\n", "\r\n").Replace(profiles))
	write(t, "config", "[profile billing]\nrole_arn = arn:aws:iam::1:role/billing\n")
	for _, c := range []struct{ option, env, want string }{
		{want: "USUAL"},
		{env: keys, want: "ENV t"},
		{env: "AWS_PROFILE=billing", want: "BILLING a/b=="},
		{env: "AWS_SHARED_CREDENTIALS_FILE=other", want: "OTHER"},
		{option: `awsProfileName="billing"`, env: keys + " AWS_PROFILE=half", want: "BILLING a/b=="},
		{option: "awsProfileName=none", env: keys},
		{option: "awsProfileName=half"},
		{option: "awsProfileName=role"},
		{env: "AWS_CONFIG_FILE=config AWS_PROFILE=billing"},
		{env: "AWS_CONFIG_FILE=config", want: "USUAL"},
		{env: "AWS_SECRET_ACCESS_KEY=geheim"},
		{env: "AWS_SHARED_CREDENTIALS_FILE=none"},
	} {
		newHome(t)
		for variable := range strings.FieldsSeq(c.env) {
			name, value, _ := strings.Cut(variable, "=")
			t.Setenv(name, value)
		}
		got, err := signer(t, testkit.Must(readText(t, msk+" "+c.option+";")))
		if got != c.want {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
		if err == nil {
			continue
		}
		wantError(t, strings.TrimSpace(c.option+" "+c.env), err)
		if hint.Of(err) == "" {
			t.Errorf("%+v: %v has no hint", c, err)
		}
	}
}

// TestMSKRenewal checks that each login reads the keys again.
func TestMSKRenewal(t *testing.T) {
	path := newHome(t)
	f := testkit.Must(readText(t, msk+";"))
	for _, key := range []string{"FIRST", "SECOND"} {
		write(t, path, strings.Replace(profiles, "USUAL", key, 1))
		if got, err := signer(t, f); got != key {
			t.Errorf("%q, %v; want %s", got, err, key)
		}
	}
}

// TestMSKFile checks that the class alone selects the mechanism, and that roles and admin addresses are refused.
func TestMSKFile(t *testing.T) {
	f := testkit.Must(readText(t, strings.Replace(msk, "sasl.mechanism=AWS_MSK_IAM\n", "", 1)))
	if got := f.SASL().Name(); got != AWSMSKIAM {
		t.Errorf("the mechanism is %s", got)
	}
	if r := (&http.Request{Header: http.Header{}}); f.Authorize(r) == nil {
		t.Errorf("a login for an admin address: %v", r.Header)
	}
	_, err := readText(t, msk+` awsRoleArn="arn:aws:iam::1:role/billing" awsRoleSecretAccessKey="geheim";`)
	wantError(t, "role", err)
}

func TestNoSASL(t *testing.T) {
	for _, f := range []*File{nil, {}} {
		if m := f.SASL(); m != nil {
			t.Errorf("%+v logs in with %s", f, m.Name())
		}
	}
}
