package metadata

import (
	"errors"
	"slices"
)

// RestoreInfo describes the restore or recovery that has made a cluster.
type RestoreInfo struct {
	// From is the id of the old cluster. It is the own id if the disks of the cluster were put back.
	From string `json:"from"`
	// At is the date of the restore or recovery, and BackupAt that of the restored state, in Unix milliseconds.
	// BackupAt is 0 for a recovery from a disk.
	At       int64 `json:"at"`
	BackupAt int64 `json:"backup_at,omitempty"`
}

// Hold keeps the records of a topic, and the offsets that groups have committed in it, after a restore or recovery.
// They may be older than their retention, and consumers have had no chance to read them. Only ReleaseTopics ends a
// hold.
//
// Nothing else in the Image comes from the restore or recovery. So release 0.6.0 can read it again when the last hold
// has ended.
type Hold struct {
	RestoreInfo
	// Configs are the settings of the topic at the restore or recovery. A limit that an operator sets below them
	// applies in spite of the hold.
	Configs map[string]string `json:"configs,omitempty"`
	// Single is set if only this topic was restored, into a running cluster.
	Single bool `json:"single,omitempty"`
}

// IsSingle reports whether the hold is that of a topic that was restored alone. h may be nil.
func (h *Hold) IsSingle() bool { return h != nil && h.Single }

// check returns why a hold is invalid. h may be nil.
func (h *Hold) check() error {
	if h != nil && (h.From == "" || len(h.From) > maxClusterID) {
		return errors.New("its hold has an invalid cluster id")
	}
	return nil
}

// WithHolds returns the Image with a new hold on each topic.
func (i *Image) WithHolds(r RestoreInfo) *Image {
	w := newWork(i)
	for t := range i.Topics() {
		own := w.ownTopic(t)
		own.Hold, own.Mirroring = &Hold{RestoreInfo: r, Configs: t.Configs}, t.Mirroring.afterRescue()
	}
	return w.done()
}

// heldMirrors returns the restore or recovery of each mirror that has a held topic.
func (i *Image) heldMirrors() map[string]RestoreInfo {
	all := map[string]RestoreInfo{}
	for _, t := range i.Held() {
		if t.Mirroring != nil {
			all[t.Mirroring.Mirror] = t.Hold.RestoreInfo
		}
	}
	return all
}

// inheritHold holds a new topic of one of the heldMirrors. Otherwise a drill would write to its source.
func (t *Topic) inheritHold(mirrors map[string]RestoreInfo) {
	if t.Mirroring == nil {
		return
	}
	if r, held := mirrors[t.Mirroring.Mirror]; held {
		t.Hold = &Hold{RestoreInfo: r, Configs: t.Configs}
	}
}

// Held returns the topics that have a hold, in the order of their names.
func (i *Image) Held() (held []*Topic) {
	for t := range i.Topics() {
		if t.Hold != nil {
			held = append(held, t)
		}
	}
	return held
}

// HeldWithCluster returns those held topics that have come back with the cluster. Their holds are of the same restore
// or recovery.
func (i *Image) HeldWithCluster() []*Topic {
	return slices.DeleteFunc(i.Held(), func(t *Topic) bool { return t.Hold.Single })
}

// PauseRetention gives each topic a hold, because the disks of the cluster were put back. It passes over topics that
// have one. No result.
type PauseRetention struct {
	// At is the date in Unix milliseconds.
	At int64 `json:"at"`
}

// Kind implements Command.
func (*PauseRetention) Kind() string { return "pause_retention" }

func (w *work) pauseRetention(c *PauseRetention) *Error {
	for _, t := range slices.Collect(w.img.Topics()) {
		if t.Hold != nil {
			continue
		}
		own := w.ownTopic(t)
		own.Hold = &Hold{RestoreInfo: RestoreInfo{From: w.img.ClusterID, At: c.At}, Configs: t.Configs}

		// The source of a mirror may have records of the undone history, as after any other restore.
		if own.Mirroring = t.Mirroring.afterRescue(); own.Mirroring != nil {
			own.Mirroring.ChangedAt = w.img.Index
		}
	}
	return nil
}

// ReleaseTopics ends the holds of topics. It passes over topics that have none, or that are deleted. No result.
type ReleaseTopics struct {
	Topics []TopicID `json:"topics"`
}

// Kind implements Command.
func (*ReleaseTopics) Kind() string { return "release_topics" }

func (w *work) releaseTopics(c *ReleaseTopics) *Error {
	for _, id := range c.Topics {
		if t := w.img.TopicByID(id); t != nil && t.Hold != nil {
			w.ownTopic(t).Hold = nil
		}
	}
	return nil
}
