//go:build integration

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// trialUnit runs the trial when the container has started, and ends the container with its exit code.
const trialUnit = `[Unit]
Description=The trial of the packages
SuccessAction=exit-force
FailureAction=exit-force
FailureActionExitStatus=1

[Service]
Type=oneshot
ExecStart=/trial/trial.sh
StandardOutput=file:/trial/log
StandardError=inherit
TimeoutStartSec=300
`

// tryPackages runs package/trial.sh in a small Debian under systemd. It makes that system with mmdebstrap, or unpacks
// the tar file that CHRONIK_TEST_DEBIAN names.
func tryPackages(t *testing.T, dist string) {
	t.Helper()
	for _, tool := range []string{"systemd-nspawn", "mmdebstrap", "dpkg-deb"} {
		if _, err := exec.LookPath(tool); err != nil || os.Geteuid() != 0 {
			t.Skipf("needs root and Debian's packages systemd-container and mmdebstrap: %v", err)
		}
	}
	root, trial := filepath.Join(t.TempDir(), "debian"), t.TempDir()
	makeDebian(t, root)
	deb := only(t, dist, "*.deb")
	copyFile(t, deb, filepath.Join(trial, "new.deb"))
	copyFile(t, only(t, dist, "*.rpm"), filepath.Join(trial, "new.rpm"))
	copyFile(t, "package/trial.sh", filepath.Join(trial, "trial.sh"))
	copyFile(t, "../test/suites/cluster/upgrade/testdata/0.4.0.tar.gz", filepath.Join(trial, "0.4.0.tar.gz"))
	makeOlder(t, deb, filepath.Join(trial, "old.deb"))
	unit := filepath.Join(root, "etc/systemd/system/trial.service")
	if err := os.WriteFile(unit, []byte(trialUnit), 0o644); err != nil {
		t.Fatal(err)
	}
	command(t, "ln", "-s", "../trial.service", filepath.Join(root, "etc/systemd/system/multi-user.target.wants/"))
	// The container has a network of its own, without a way out.
	out, err := exec.Command("systemd-nspawn", "--directory="+root, "--bind="+trial+":/trial", "--private-network",
		"--register=no", "--keep-unit",
		"--console=pipe", "--boot").CombinedOutput()
	log, _ := os.ReadFile(filepath.Join(trial, "log")) // without a log, the container did not start
	if err != nil || !strings.HasSuffix(string(log), "the trial is complete\n") {
		t.Errorf("%v\n%s\n%s", err, log, out)
	}
}

// makeDebian makes a minimal Debian with systemd and rpm, of the release and from the servers that this machine uses.
func makeDebian(t *testing.T, root string) {
	t.Helper()
	if archive := os.Getenv("CHRONIK_TEST_DEBIAN"); archive != "" {
		if err := os.Mkdir(root, 0o755); err != nil {
			t.Fatal(err)
		}
		command(t, "tar", "--extract", "--file", archive, "--directory", root, "--exclude=./dev/*")
		return
	}
	release, err := os.ReadFile("/etc/os-release")
	if err != nil {
		t.Fatal(err)
	}
	name := regexp.MustCompile(`(?m)^VERSION_CODENAME=(\w+)`).FindSubmatch(release)
	if name == nil {
		t.Skip("needs Debian")
	}
	args := []string{"--variant=minbase", "--include=systemd-sysv,dbus,rpm", string(name[1]), root}
	for _, sources := range []string{"/etc/apt/sources.list", "/etc/apt/sources.list.d/debian.sources"} {
		if _, err := os.Stat(sources); err == nil {
			args = append(args, sources)
		}
	}
	command(t, "mmdebstrap", args...)
}

// makeOlder writes a copy of a package with a lower version.
func makeOlder(t *testing.T, deb, older string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "package")
	command(t, "dpkg-deb", "--raw-extract", deb, dir)
	command(t, "sed", "-i", "s/^Version: .*/Version: 0.4.0-1/", filepath.Join(dir, "DEBIAN/control"))
	command(t, "dpkg-deb", "-Znone", "--build", dir, older)
}

func command(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	content, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, content, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
}
