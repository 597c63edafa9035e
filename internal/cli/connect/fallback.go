package connect

// This file keeps input that is not understood from sending a command to a default cluster in silence.

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
)

// checkFallback is for a target whose brokers no flag names. It refuses a client properties file that may be meant for
// another cluster.
func (t *Target) checkFallback() error {
	if t.file == nil || t.file.Bootstrap != "" {
		return nil
	}

	const advice = "write bootstrap.servers=HOST:PORT into the file, or name the brokers with --bootstrap"
	switch addrs, line := t.file.UnreadBrokers(); {
	case t.file.HasEmptyBrokers():
		return hint.With(ui.Usagef("bootstrap.servers in %s is empty", t.file.Path), advice)
	case ShareBroker(addrs, t.Bootstrap): // the file's own warning is enough
	case line > 0:
		return hint.With(fmt.Errorf("%s:%d: this setting seems to name brokers, but is not read, so the command would "+
			"go to %s", t.file.Path, line, brokerList(t.Bootstrap)), advice)
	case t.file.IsForeign():
		return hint.With(fmt.Errorf("%s has no client properties, so the command would go to %s", t.file.Path,
			brokerList(t.Bootstrap)), advice)
	case t.file.IsBlank():
		t.warnings = append(t.warnings, t.file.Path+" names no brokers: using "+t.fallback())
	}
	return nil
}

// warnOfFile warns of the client properties file: of settings that are not read, and of a readable password.
func (t *Target) warnOfFile(c *cobra.Command) {
	if t.file == nil {
		return
	}
	t.warnings = append(t.warnings, t.file.Warnings...)

	// A script may have used such a file for years, so only a person is told.
	if t.file.HasPassword() && ui.IsScreen(c.ErrOrStderr()) && ui.IsExposed(t.file.Path) {
		t.warnings = append(t.warnings, "all users can read the password in "+t.file.Path+"; protect it with chmod 600")
	}
}

// checkVariables refuses an environment variable that seems to select a cluster or a user, and is not read. It does
// not matter if the flags name the cluster.
func (t *Target) checkVariables(flags targetFlags) error {
	if flags.bootstrap+flags.profile+flags.direct != "" || (flags.client != "" && t.file.Bootstrap != "") {
		return nil
	}

	for _, entry := range slices.Sorted(slices.Values(os.Environ())) {
		name, value, _ := strings.Cut(entry, "=")
		meant := meantVariable(name)
		if meant != "" && value != "" && value != os.Getenv(meant) && !config.IsSetting(entry) {
			return hint.With(fmt.Errorf("the environment variable %s is not read, so the command would use %s", name,
				t.fallback()), "rename it to "+meant+", unset it, or name the cluster with --bootstrap or --profile")
		}
	}
	return nil
}

// fallback names the cluster and the client properties file of the target.
func (t *Target) fallback() string {
	used := ui.Either(t.Profile == "", "", "profile "+t.Profile+" at ") + brokerList(t.Bootstrap)
	if t.file != nil && !t.file.IsBlank() {
		used += " with " + t.file.Path
	}
	return used
}

// targetVariables has the environment variables that select a target, each before its names in other tools.
var targetVariables = [][]string{
	{"BOOTSTRAP", "BOOTSTRAP_SERVERS", "BROKERS"},
	{"CLIENT", "CLIENT_FILE", "CLIENT_CONFIG", "CLIENT_PROPERTIES", "COMMAND_CONFIG"},
	{"PROFILE", "CONTEXT"},
	{"REGISTRY", "REGISTRY_URL", "SCHEMA_REGISTRY", "SCHEMA_REGISTRY_URL"},
}

// meantVariable returns the one of targetVariables that a name resembles, or "".
func meantVariable(name string) string {
	prefix, rest, _ := strings.Cut(name, "_")
	if !config.Resembles(prefix, "CHRONIK") {
		return ""
	}
	for _, names := range targetVariables {
		if slices.ContainsFunc(names, func(one string) bool { return config.Resembles(rest, one) }) {
			return "CHRONIK_" + names[0]
		}
	}
	return ""
}
