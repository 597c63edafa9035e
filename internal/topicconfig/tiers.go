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

// Offloads reports whether old segments shall become cold. A mirror can get compaction from its source while it is
// tiered; then no further segments become cold.
func (v *Values) Offloads() bool { return v.RemoteStorage && !v.Compact }

// LocalRetention returns how long, and how many bytes, a partition of a tiered topic keeps on local disks; -1 is no
// limit.
func (v *Values) LocalRetention() (ms, bytes int64) {
	ms, bytes = v.localRetentionMs, v.localRetentionBytes
	if ms == asRetention {
		ms = v.RetentionMs
	}
	if bytes == asRetention {
		bytes = v.RetentionBytes
	}
	return ms, bytes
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
