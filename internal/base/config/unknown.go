package config

import (
	"regexp"
	"slices"
	"strings"

	"chronik/internal/base/hint"
)

// otherEnv are variables that are not settings. The client commands and the test harness use them, and nodes that the
// harness starts inherit them. CHRONIK_TEST_* is ignored too.
var otherEnv = []string{
	"CHRONIK_BOOTSTRAP", "CHRONIK_CLIENT", "CHRONIK_REGISTRY", "CHRONIK_DEV_URL", "CHRONIK_DEV_DIR",
	"CHRONIK_PROFILE", "CHRONIK_FULL", "CHRONIK_ROUNDS", "CHRONIK_SEED", "CHRONIK_PACKAGE_FILES",
}

// serviceEnv matches the variables that Kubernetes adds to every container if there is a service with the name chronik
// or chronik-something.
var serviceEnv = regexp.MustCompile(`^CHRONIK_([A-Z0-9_]+_)?(SERVICE_(HOST|PORT(_[A-Z0-9_]+)?)|PORT(_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$`)

// UnknownVariables returns a sentence for each variable that begins with CHRONIK_ and has no meaning. env has the form
// of os.Environ. The sentences never contain a value, because it may be a secret.
func UnknownVariables(env []string) []string {
	var all []string
	for _, kv := range slices.Sorted(slices.Values(env)) {
		name, _ := cutVariable(kv)
		if strings.HasPrefix(name, envPrefix) && findEnv(name) == nil && !hasOtherUse(name) {
			all = append(all, "the environment variable "+name+" is no setting"+nearestVariable(name))
		}
	}
	return all
}

// CheckVariables refuses the first of the UnknownVariables. It may be a mistyped setting that was to protect the node.
func CheckVariables(env []string) error {
	unknown := UnknownVariables(env)
	if len(unknown) == 0 {
		return nil
	}
	return &hint.Error{
		Msg: unknown[0],
		Hint: "correct it, unset it, or give it a name that does not begin with CHRONIK_; 'chronik config print " +
			"-o wide' then lists the environment variables of all settings",
	}
}

// IsSetting reports whether an entry of os.Environ sets a setting of a node.
func IsSetting(variable string) bool {
	name, _ := cutVariable(variable)
	return findEnv(name) != nil
}

// Ignored returns the warnings about variables of other Kafka images in the environment from which c was loaded.
func (c *Config) Ignored() []string {
	var all []string
	for _, w := range c.ignored {
		all = append(all, w.Msg)
	}
	return all
}

func hasOtherUse(name string) bool {
	return strings.HasPrefix(name, envPrefix+"TEST_") || slices.Contains(otherEnv, name) || serviceEnv.MatchString(name)
}

// nearestVariable proposes the variable of a similar setting, if there is one. The prefix does not count, because with
// it all short names would be similar.
func nearestVariable(name string) string {
	plain := func(s string) string {
		return strings.NewReplacer("-", "_", ".", "_").Replace(strings.ToUpper(strings.TrimPrefix(s, envPrefix)))
	}
	name = plain(name)
	var names []string
	for i := range settings {
		s := &settings[i]
		if (s.flag != "" && name == plain(s.flag)) || strings.HasSuffix(s.envName(), "_"+name) {
			return "; did you mean " + s.envName() + "?"
		}
		names = append(names, plain(s.name))
		if s.alias != "" {
			names = append(names, plain(s.alias))
		}
	}
	if near := nearest(name, names); near != "" {
		return "; did you mean " + envPrefix + near + "?"
	}
	return ""
}
