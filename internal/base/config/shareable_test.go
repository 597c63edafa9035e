package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestShareable(t *testing.T) {
	c, err := Load(LoadOptions{Flags: map[string]string{"cluster.name": "Köln 1"}})
	if err != nil {
		t.Fatal(err)
	}
	c.OAuth.OtherIssuers, c.OAuth.Audiences = []string{"hunter2"}, []string{"hunter2"}
	c.OAuth.Keys, c.OAuth.ClientSecretFile, c.Auth.FirstUser, c.TLS.Key = "hunter2", "hunter2", "hunter2", "hunter2"
	if got := fmt.Sprint(c.Shareable("-")); strings.Contains(got, "hunter2") || !strings.Contains(got, "Köln 1") {
		t.Error(got)
	}
}

func TestClusterNameIsPrintable(t *testing.T) {
	for _, name := range []string{"a\x1b[2J", "a\u202eb", "a\xff", strings.Repeat("a", 129)} {
		if _, err := Load(LoadOptions{Flags: map[string]string{"cluster.name": name}}); err == nil {
			t.Errorf("%q is accepted", name)
		}
	}
}
