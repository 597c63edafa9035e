package cert

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
	"chronik/internal/security/certs"
)

// issue runs a command that creates files, and returns its JSON.
func issue(t *testing.T, line string) (got issued, err error) {
	t.Helper()
	var out strings.Builder
	c := Command()
	c.SetArgs(append(strings.Fields(line), "--json"))
	c.SetOut(&out)
	c.SetErr(io.Discard)
	if err := c.ExecuteContext(t.Context()); err != nil {
		return got, err
	}

	testkit.NoErr(t, json.Unmarshal([]byte(out.String()), &got))
	return got, nil
}

func TestWrongCommandLinesCreateNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, line := range []string{"ca --days 0", "ca --days 36501", "client " + strings.Repeat("u", 65)} {
		_, err := issue(t, line)
		if _, ok := errors.AsType[*ui.UsageError](err); !ok {
			t.Errorf("%s: got %v, want a usage error", line, err)
		}
	}

	_, err := issue(t, "client billing") // there is no CA
	testkit.WantErr(t, err, fs.ErrNotExist)
	if files := testkit.Must(os.ReadDir(".")); len(files) > 0 {
		t.Errorf("the commands have left %v", files)
	}
}

// A new certificate beside an old key would be a CA that can sign nothing.
func TestOneExistingFilePreventsAll(t *testing.T) {
	t.Chdir(t.TempDir())
	testkit.NoErr(t, os.WriteFile("ca.key", []byte("old key"), 0o600))

	_, err := issue(t, "ca --out .")
	testkit.GoldenErr(t, "error", err)
	_, err = os.Stat("ca.crt")
	testkit.WantErr(t, err, fs.ErrNotExist)

	testkit.Must(issue(t, "ca --out . --force"))
	_, err = certs.ReadAuthority(testkit.Must(os.ReadFile("ca.crt")), testkit.Must(os.ReadFile("ca.key")))
	testkit.NoErr(t, err)
}

func TestCertificateExpiresWithItsCA(t *testing.T) {
	t.Chdir(t.TempDir())
	ca := testkit.Must(issue(t, "ca --days 2"))

	if client := testkit.Must(issue(t, "client billing --days 3")); client.Expires.After(ca.Expires) {
		t.Errorf("the certificate is said to be valid until %v, and its CA until %v", client.Expires, ca.Expires)
	}
}

func TestNodeNames(t *testing.T) {
	for _, c := range []struct {
		name     string
		settings map[string]string
		want     string
	}{
		{"loopback", nil, "extra localhost 127.0.0.1 ::1"},
		{"other loopback addresses", map[string]string{
			"kafka.listen": "0.0.0.0:9092", "kafka.advertised": "127.0.0.11:9092", "admin.listen": "127.0.0.12:9644",
		}, "extra 127.0.0.11 127.0.0.12 localhost 127.0.0.1 ::1"},
		{"one interface", map[string]string{
			"kafka.listen": "192.0.2.1:9092", "kafka.advertised": "extra:9092",
			"raft.listen": "192.0.2.1:9192", "admin.listen": "192.0.2.1:9644",
		}, "extra 192.0.2.1"},
		{"all interfaces", map[string]string{
			"kafka.listen": "0.0.0.0:9092", "kafka.advertised": "kafka.example.com:9092",
			"raft.listen": "192.0.2.1:9192", "admin.listen": "192.0.2.1:9644",
		}, "extra kafka.example.com 192.0.2.1 localhost 127.0.0.1 ::1"},
	} {
		cfg, err := config.Load(config.LoadOptions{Flags: c.settings})
		testkit.NoErr(t, err)
		if got := nodeNames(cfg, []string{"extra"}); !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: got %v, want %s", c.name, got, c.want)
		}
	}
}

// Nodes compare serial numbers as texts. One in another notation would revoke nothing.
func TestSerialOf(t *testing.T) {
	t.Chdir(t.TempDir())
	testkit.Must(issue(t, "ca"))
	pem := testkit.Must(os.ReadFile("ca/ca.crt"))
	testkit.NoErr(t, os.WriteFile("cafe", pem, 0o600))

	for arg, want := range map[string]string{
		"1a2b":      "1a2b",
		"00:0A:B0":  "ab0",
		"00":        "0",
		"cafe":      certs.Serial(testkit.Must(certs.Parse(pem))[0]), // a file comes first
		"node.crt":  "",
		"0a:":       "",
		"ca/ca.key": "",
		"ca":        "", // a directory is no serial number
	} {
		if got, err := serialOf(arg); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", arg, got, err, want)
		}
	}
}
