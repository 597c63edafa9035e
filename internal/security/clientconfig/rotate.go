package clientconfig

import (
	"bytes"
	"maps"
	"slices"
)

// passwordSettings are the properties in which a user's password may stand.
var passwordSettings = []string{"sasl.jaas.config", "sasl.password", basicLogin, registryPrefix + basicLogin}

// IsEmpty reports whether the file has no setting at all.
func (f *File) IsEmpty() bool { return len(f.found) == 0 }

// HasPassword reports whether the password stands in the file itself, and does not come from a config provider.
func (f *File) HasPassword() bool {
	return f.Password != "" &&
		(bytes.Contains(f.data, []byte(f.Password)) || bytes.Contains(f.data, []byte(inJAAS(f.Password))))
}

// Format returns java or librdkafka, by the setting that has the credentials.
func (f *File) Format() string {
	if f.found.first("sasl.jaas.config") != "" {
		return "java"
	}
	return "librdkafka"
}

// WithPassword returns the content of the file with another password. All other settings and the comments stay.
// ok is false if that is not possible, as with a password from a config provider.
func (f *File) WithPassword(password string) (data []byte, ok bool) {
	if !f.HasPassword() {
		return nil, false
	}

	// A short password may also be a part of other settings, and even the user's name. So the later attempts take
	// more of its context, and the result is read back.
	old, quoted := f.Password, func(text string) string { return `password="` + inJAAS(text) + `"` }
	for _, attempt := range [][2]string{
		{old, password}, {quoted(old), quoted(password)}, {"sasl.password=" + old, "sasl.password=" + password},
	} {
		data = bytes.ReplaceAll(f.data, []byte(attempt[0]), []byte(attempt[1]))
		changed, err := readData(f.Path, data, f.stored)
		if err == nil && changed.User == f.User && changed.Password == password && f.differsInPassword(changed) {
			return data, true
		}
	}
	return nil, false
}

// differsInPassword reports whether the two files are the same apart from passwordSettings.
func (f *File) differsInPassword(other *File) bool {
	rest := func(all properties) properties {
		all = maps.Clone(all)
		maps.DeleteFunc(all, func(name string, _ property) bool { return slices.Contains(passwordSettings, name) })
		return all
	}
	return maps.Equal(rest(f.found), rest(other.found))
}
