//go:build integration

// Package deploy tests the files of this directory against the program: the release script, the sample
// configuration, the systemd unit, the container image and the dashboard.
package deploy

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestPackageReadme: the README in the packages begins with the commands of an installed binary, and does not explain
// how to build it.
func TestPackageReadme(t *testing.T) {
	out, err := exec.Command("package/readme.sh").Output()
	if err != nil {
		t.Fatal(err)
	}
	text := string(out)
	if first := regexp.MustCompile("(?m)^```\n(\\S+)").FindStringSubmatch(text); first == nil || first[1] != "chronik" {
		t.Errorf("the first command is %q", first)
	}
	for _, part := range []string{
		"# Chronik\n", "\n## Start\n", "\n## Documentation\n", "see [A production cluster](docs/operate/production.md)",
	} {
		if strings.Count(text, part) != 1 {
			t.Errorf("%d times %q", strings.Count(text, part), part)
		}
	}
	for _, part := range []string{"go run", "go install", "make release", "../"} {
		if strings.Contains(text, part) {
			t.Errorf("it has %q", part)
		}
	}
}
