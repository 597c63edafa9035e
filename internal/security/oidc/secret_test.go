package oidc

import (
	"os"
	"path/filepath"
	"testing"

	"chronik/internal/base/testkit"
)

// Windows PowerShell saves redirected output as UTF-16.
func TestSecretInUTF16(t *testing.T) {
	c := &Client{}
	c.cfg.ClientSecretFile = filepath.Join(t.TempDir(), "secret")
	testkit.NoErr(t, os.WriteFile(c.cfg.ClientSecretFile, []byte("\xff\xfea\x00b\x00\r\x00\n\x00"), 0o600))
	if got, err := c.secret(); got != "ab" {
		t.Errorf("%q, %v", got, err)
	}
}
