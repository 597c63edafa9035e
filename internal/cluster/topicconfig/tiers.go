package topicconfig

import (
	"errors"
	"fmt"
	"slices"
)

// The settings of tiered storage.
const (
	RemoteStorage       = "remote.storage.enable"
	LocalRetentionMs    = "local.retention.ms"
	LocalRetentionBytes = "local.retention.bytes"
)

// TierSettings are the settings of tiered storage. Releases before it refuse them in entries.
var TierSettings = []string{LocalRetentionBytes, LocalRetentionMs, RemoteStorage}

// asRetention is the value of a local retention that follows the retention of the whole log.
const asRetention = -2

// ErrTieredAndCompacted is the reason why a topic cannot have both settings.
var ErrTieredAndCompacted = errors.New("a tiered topic cannot be compacted: " + RemoteStorage +
	"=true needs a cleanup.policy without compact")

// IsTierSetting reports whether name is one of TierSettings.
func IsTierSetting(name string) bool { return slices.Contains(TierSettings, name) }

// HasTierSetting reports whether the settings of a topic include one of TierSettings.
func HasTierSetting(settings map[string]string) bool {
	return slices.ContainsFunc(TierSettings, func(name string) bool {
		_, set := settings[name]
		return set
	})
}

// LocalRetention returns the age and the size beyond which the segments of a partition become remote; -1 is no limit.
// A mirror can get compaction from its source while it is tiered. Then no further segments become remote.
func (v *Values) LocalRetention() (ms, bytes int64) {
	if !v.RemoteStorage || v.Compact {
		return -1, -1
	}
	return v.localLimit(v.localRetentionMs, v.RetentionMs), v.localLimit(v.localRetentionBytes, v.RetentionBytes)
}

// localLimit leaves out a limit at which the retention removes a segment anyway. Its upload would be in vain.
func (v *Values) localLimit(local, whole int64) int64 {
	if local == asRetention {
		local = whole
	}
	if v.Delete && whole >= 0 && local >= whole {
		return -1
	}
	return local
}

// CheckTiers returns why a client may not give a topic these values, or nil. Like Kafka, it checks the local
// retention only in a tiered topic.
func (v *Values) CheckTiers() error {
	if !v.RemoteStorage {
		return nil
	}
	if v.Compact {
		return ErrTieredAndCompacted
	}
	if err := checkLocal(LocalRetentionBytes, v.localRetentionBytes, "retention.bytes", v.RetentionBytes); err != nil {
		return err
	}
	return checkLocal(LocalRetentionMs, v.localRetentionMs, "retention.ms", v.RetentionMs)
}

// checkLocal returns an error if the local disks would keep more than the whole log.
func checkLocal(localName string, local int64, wholeName string, whole int64) error {
	switch {
	case whole < 0 || local == asRetention:
		return nil
	case local == -1:
		return fmt.Errorf("%s must not be -1 (no limit) while %s is %d", localName, wholeName, whole)
	case local > whole:
		return fmt.Errorf("%s (%d) must not be more than %s (%d)", localName, local, wholeName, whole)
	}
	return nil
}
