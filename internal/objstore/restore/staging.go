package restore

import (
	"strings"

	"chronik/internal/base/hint"
)

// errNotStaging refuses to finish an ordinary recovery for an operator who has asked for a staging cluster.
var errNotStaging = &hint.Error{
	Msg:  "an earlier run without --staging was interrupted, and its cluster would write to the object store",
	Hint: "begin again with a new copy",
}

// noteStaging names what a staging cluster keeps away from, and what it lacks.
func (b *builder) noteStaging() {
	if o := b.img.AsOriginal(); o != nil {
		b.rep.OriginalAddresses = o.Addresses
	}
	for _, m := range b.img.Mirrors() {
		b.rep.note("the mirror %s is deleted: its topics take writes of their own", m.Name)
	}
	if b.img.UpgradeHold() != nil {
		b.rep.note("the upgrade is no longer held: older releases cannot run a staging cluster")
	}

	var unfinished []string
	for t := range b.img.Topics() {
		if t.Origin != nil {
			unfinished = append(unfinished, t.Name)
		}
	}
	if len(unfinished) > 0 {
		b.rep.note("these topics were still being cloned or restored, and may lack old records: %s",
			strings.Join(unfinished, ", "))
	}
}
