package diagnostics

import (
	"fmt"
	"testing"
)

func TestMountOf(t *testing.T) {
	const mounts = `30 1 0:50 / /my\040data rw,noatime shared:1 - cifs //u:secret@h/s rw,password=secret
20 1 8:1 / / rw - ext4 /dev/sda1 rw
`
	for dir, want := range map[string]string{
		"/my data/a": "cifs at /my data, device 0:50, rw,noatime", "/my data2": "ext4 at /, device 8:1, rw",
	} {
		if got := mountOf(dir, mounts); got != want {
			t.Errorf("%s: %s", dir, got)
		}
	}
}

func TestUnknownSettingsAreHidden(t *testing.T) {
	got := fmt.Sprint(shareable(map[string]string{"cleanup.policy": "compact", "new": "secret", "rate": "7"}))
	if got != "map[cleanup.policy:compact new:(hidden) rate:7]" {
		t.Error(got)
	}
}
