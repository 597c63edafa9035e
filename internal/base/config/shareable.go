package config

import (
	"errors"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// shareableTexts are the settings with free text whose values may leave the cluster.
var shareableTexts = []string{
	"node.data_dir", "node.rack", "cluster.name", "raftlog.dir", "object_store.url", "auth.principal",
	"oauth.principal", "oauth.groups", "oauth.audience_claim", "oauth.console_principal", "oauth.console_groups",
	"mirror.clients",
}

// freeLists are the lists whose entries are free text.
var freeLists = []string{"oauth.audience", "oauth.other_issuers", "oauth.superusers"}

// Shareable is List for a debug bundle. It replaces free text with hidden, unless the setting is known to be no secret.
func (c *Config) Shareable(hidden string) []Setting {
	list := c.List()
	for i := range list {
		list[i].Value = settings[i].shareable(list[i].Value, hidden)
	}
	return list
}

// Shareable returns all cluster settings for a debug bundle, like Config.Shareable.
func (v ClusterValues) Shareable(hidden string) ClusterValues {
	all := ClusterValues{}
	for _, s := range clusterRows {
		all[s.name] = s.shareable(v.Of(s.name), hidden)
	}
	return all
}

func (s *setting) shareable(value, hidden string) string {
	isFreeText := (s.values == "text" || slices.Contains(freeLists, s.name)) && value != s.def
	if isFreeText && !slices.Contains(shareableTexts, s.name) {
		return hidden
	}
	return value
}

// clusterName checks a name that terminals and web pages show.
func clusterName(text string) error {
	if utf8.RuneCountInString(text) > 128 {
		return errors.New("the name has more than 128 characters")
	}
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return errors.New("the name has a character that cannot be printed")
	}
	return nil
}
