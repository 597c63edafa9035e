package group

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/feature"
	"chronik/internal/coordinator/group/redrivenotes"
)

// This file serves the commands and consoles of releases 0.6.1 and 0.7, which change the notes with OffsetCommit:
//
//   - Both first send a probe, which is a commit for the partition -1, and stop if that is refused.
//   - 0.7 then follows the rules N3 to N5 with conditional commits. A refusal of one never doubles a record.
//   - 0.6.1 sends the records, and then a plain commit. If that is refused, the next redrive doubles them.
//
// Before feature.CoordinatorRedrive, all three are accepted from each client that the ACLs allow. From then on, they
// are refused. The file can go when feature.OldestHold has that feature. IsNotesProbe and the refusal of a probe must
// stay as long as somebody may run a command of 0.6.1.

// legacyRedriveLasts is how long a redrive of 0.6.1 may take from its probe to its commit.
const legacyRedriveLasts = time.Hour

// legacyRedrives is guarded by the lock of the shard.
type legacyRedrives struct {
	// probedAt has the last accepted probe of each group with notes.
	probedAt map[string]time.Time
}

func (c *offsetRequests) servesLegacyRedrives() bool {
	return c.live.cluster == nil || !c.live.cluster.Supports(feature.CoordinatorRedrive)
}

// IsNotesProbe reports whether a commit only asks whether notes could be changed. Commit stores nothing for it.
func IsNotesProbe(req *kmsg.OffsetCommitRequest) bool {
	return req.Generation < 0 && strings.HasSuffix(req.Group, redrivenotes.Suffix) && len(req.Topics) == 1 &&
		len(req.Topics[0].Partitions) == 1 && req.Topics[0].Partitions[0].Partition == -1
}

// answerProbe returns errUnknownPartition if the client may go on.
func (c *offsetRequests) answerProbe(req *kmsg.OffsetCommitRequest) int16 {
	if !c.live.hasNotes(req.Group) && !c.live.isNote(offsetKey{req.Group, req.Topics[0].Topic, -1}) {
		return errUnknownPartition
	}
	if !c.servesLegacyRedrives() {
		return errUnsupportedVersion
	}

	if c.legacy.probedAt == nil {
		c.legacy.probedAt = map[string]time.Time{}
	}
	maps.DeleteFunc(c.legacy.probedAt, func(_ string, at time.Time) bool { return time.Since(at) > legacyRedriveLasts })
	c.legacy.probedAt[req.Group] = time.Now()
	return errUnknownPartition
}

// acceptsPlainCommit reports whether a commit without a condition may replace notes. A redrive that was allowed to
// begin may also end, even if the cluster version has risen meanwhile.
func (c *offsetRequests) acceptsPlainCommit(req *kmsg.OffsetCommitRequest) bool {
	at, probed := c.legacy.probedAt[req.Group]
	return req.Generation < 0 && (c.servesLegacyRedrives() || (probed && time.Since(at) <= legacyRedriveLasts))
}

// conditionPrefix begins the member id of a conditional commit. A hash of the offsets that it replaces follows.
const conditionPrefix = "chronik-if:"

func isConditional(req *kmsg.OffsetCommitRequest) bool {
	return req.Generation < 0 && strings.HasPrefix(req.MemberID, conditionPrefix) &&
		strings.HasSuffix(req.Group, redrivenotes.Suffix)
}

// commitIfUnchanged stores all offsets of a conditional commit, or none (rule N2).
func (c *offsetRequests) commitIfUnchanged(req *kmsg.OffsetCommitRequest, cs []committed, answer func(code int16)) {
	tooLarge := func(t kmsg.OffsetCommitRequestTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.OffsetCommitRequestTopicPartition) bool {
			return c.metadataError(p.Metadata) != 0
		})
	}

	var code int16
	switch {
	case !c.servesLegacyRedrives():
		code = errUnsupportedVersion
	case len(cs) > maxCommit || slices.ContainsFunc(req.Topics, tooLarge):
		code = errCommitTooLarge
	case c.pendingNoteWrite(req.Group) != nil: // before the state is read, which that entry may change
		code = errChanged
	case c.presentCondition(req) != req.MemberID:
		code = errChanged
	default:
		c.proposeNotes(req.Group, cs, func(err error) { answer(codeOf(err)) })
		return
	}
	c.shard.Later(func() { answer(code) })
}

// presentCondition returns the member id of a client that has fetched the present offsets of the request's partitions.
func (c *offsetRequests) presentCondition(req *kmsg.OffsetCommitRequest) string {
	offsets := c.sm.view().viewIn(c.live.cluster)
	var sum [sha256.Size]byte
	for _, t := range req.Topics {
		for _, asked := range t.Partitions {
			p := fetched(asked.Partition, offsets.stored(offsetKey{req.Group, t.Topic, asked.Partition}))
			sum = sha256.Sum256(fmt.Appendf(sum[:], "%d %s", p.Offset, *p.Metadata))
		}
	}
	return fmt.Sprintf("%s%x", conditionPrefix, sum)
}
