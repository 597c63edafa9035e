package config

import (
	"strings"
	"testing"
)

func TestOtherIssuers(t *testing.T) {
	for entries, valid := range map[string]bool{
		"b=keys.json c=https://localhost/keys?app=1": true,
		"b":                          false,
		"=keys.json":                 false,
		"a=keys.json":                false,
		"b=http://localhost/hunter2": false,
	} {
		c := &Config{OAuth: OAuth{Issuer: "a", Keys: "a.json", OtherIssuers: strings.Fields(entries)}}
		if err := c.checkOtherIssuers(); (err == nil) != valid || (err != nil && strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%s: %v", entries, err)
		}
		if c.OAuth.Issuer = ""; c.checkOtherIssuers() == nil {
			t.Errorf("%s: the first keys may sign for any issuer", entries)
		}
	}
}
