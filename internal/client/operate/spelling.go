package operate

import (
	"cmp"
	"slices"
	"strings"

	"chronik/internal/base/param"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/topicconfig"
)

// SettingsOf returns settings of the form key=value, with the values of SettingValue.
func SettingsOf(pairs []string) (map[string]*string, error) {
	settings, err := param.ParseConfigs(pairs)
	for name, value := range settings {
		*value = withKafkasCase(name, *value)
	}
	return settings, err
}

// SettingValue returns a value as the Kafka protocol takes it. Users may write units, and keywords in any case.
func SettingValue(name, text string) string {
	return withKafkasCase(name, param.WithoutUnit(name, text))
}

// withKafkasCase corrects the case of keywords. Names and invalid values stay as they were typed.
func withKafkasCase(name, text string) string {
	if s := groupconfig.Find(name); s != nil {
		_, asTyped := s.Normalize(text)
		lower := strings.ToLower(text)
		if _, err := s.Normalize(lower); asTyped != nil && err == nil {
			return lower
		}
		return text
	}

	s := cmp.Or(topicconfig.Find(name), topicconfig.FindBroker(name))
	if s == nil {
		return text
	}
	choices, members := s.Choices(), strings.Split(text, ",")
	for i, member := range members {
		word := strings.TrimSpace(member)
		if at := slices.IndexFunc(choices, func(c string) bool { return strings.EqualFold(c, word) }); at >= 0 {
			members[i] = strings.Replace(member, word, choices[at], 1)
		}
	}
	return strings.Join(members, ",")
}
