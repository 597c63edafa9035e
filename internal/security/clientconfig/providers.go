package clientconfig

// This file replaces placeholders such as ${env:NAME}, as the config providers of Kafka's Java client do.

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"chronik/internal/base/config"
)

const providersName = "config.providers"

// placeholder matches the name of a provider, an optional path and a key.
var placeholder = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// usualProviders are the names that people give to providers. A placeholder with one of them is never a password.
var usualProviders = []string{"env", "file", "dir", "directory"}

// provided returns a value without its placeholders. Only the settings that are read come here, so the others may have
// providers that chronik lacks. As in Java, a replacement is not searched for placeholders again.
func (r *reader) provided(name string) (value string, err error) {
	known := config.List(r.f.found[providersName].value)
	value = placeholder.ReplaceAllStringFunc(r.found[name].value, func(text string) string {
		parts := placeholder.FindStringSubmatch(text)
		switch {
		case err != nil || parts[1] == "":
		case slices.Contains(known, parts[1]):
			replacement, cause := r.provide(parts[1], parts[2], parts[3])
			if cause != nil {
				err = r.errorf(name, "", "%s: %w", text, cause)
			}
			return replacement
		case slices.Contains(usualProviders, parts[1]):
			err = r.errorf(name, "", "%s does not name the provider %s", providersName, parts[1])
		}
		return text
	})
	return strings.TrimSpace(value), err
}

// provide returns the value of one placeholder.
func (r *reader) provide(provider, path, key string) (string, error) {
	prefix := providersName + "." + provider
	class := r.f.found[prefix+".class"].value
	allowed := r.f.found[prefix+".param.allowed.paths"].value
	switch class[strings.LastIndexByte(class, '.')+1:] {
	case "EnvVarConfigProvider":
		if path != "" {
			return "", errors.New("an environment variable has no path and no default")
		}
		return variable(key, r.f.found[prefix+".param.allowlist.pattern"].value)
	case "FileConfigProvider":
		return propertyOf(r.path(path), key, allowed)
	case "DirectoryConfigProvider":
		if path == "" || key != filepath.Base(key) {
			return "", errors.New("want a directory, a colon and the name of a file")
		}
		data, err := readAllowed(r.path(filepath.Join(path, key)), allowed)
		return strings.TrimRight(string(data), "\r\n"), err
	case "":
		return "", fmt.Errorf("%s.class is missing", prefix)
	}
	return "", fmt.Errorf("chronik does not support the class %s, only EnvVarConfigProvider, FileConfigProvider and "+
		"DirectoryConfigProvider", class)
}

func variable(name, pattern string) (string, error) {
	allowed, err := regexp.MatchString("^(?:"+pattern+")$", name)
	value, set := os.LookupEnv(name)
	switch {
	case err != nil:
		return "", fmt.Errorf("the provider's allowlist.pattern: %w", err)
	case !allowed && pattern != "":
		return "", errors.New("the provider's allowlist.pattern excludes the environment variable")
	case !set:
		return "", errors.New("the environment variable is not set")
	}
	return value, nil
}

func propertyOf(path, name, allowed string) (string, error) {
	data, err := readAllowed(path, allowed)
	if err != nil {
		return "", err
	}
	all, err := parseFile(path, data)
	p, found := all[name]
	if err == nil && !found {
		err = errors.New("the file has no such property")
	}
	return p.value, err
}

// readAllowed reads a file if it is within one of the allowed paths, or if that list is empty.
func readAllowed(path, allowed string) ([]byte, error) {
	contains := func(dir string) bool {
		dir, err1 := filepath.Abs(dir)
		file, err2 := filepath.Abs(path)
		rest, err3 := filepath.Rel(dir, file)
		return errors.Join(err1, err2, err3) == nil && filepath.IsLocal(rest)
	}
	dirs := slices.DeleteFunc(config.List(allowed), func(dir string) bool { return dir == "" })
	if allowed != "" && !slices.ContainsFunc(dirs, contains) {
		return nil, errors.New("the provider's allowed.paths excludes the file")
	}
	return os.ReadFile(path)
}
