package consumerlag

import (
	"fmt"
	"testing"
	"time"

	"chronik/internal/coordinator/group"
)

func at(id string, offset int64, active bool) groupPosition {
	return groupPosition{CommittedOffset: group.CommittedOffset{Group: id, Topic: "t", Offset: offset}, active: active}
}

func TestAbandonedGroupsDisplaceNoLag(t *testing.T) {
	s, of := newSample(), span{0, 1000}
	const abandoned = 2*maxStandstills + 100
	for i := range int64(abandoned) {
		s.add(at(fmt.Sprint(i), 1000-i%2*10, false), of)
	}
	s.add(at("stopped", 0, false), of)
	s.add(at("running", 999, true), of)
	s.series.cut()
	kept := s.series.kept
	if len(kept) != maxLagSeries || kept[0].group != "running" || kept[1].group != "stopped" || kept[2].group != "1" {
		t.Errorf("%d series, first %+v", len(kept), kept[:3])
	}
	if s.series.dropped != abandoned+2-maxLagSeries {
		t.Errorf("%d series are dropped", s.series.dropped)
	}
	if len(s.sums) != 2*maxSampled+1 || len(s.committed) != 2*maxStandstills+1 || s.sums["running"] != 1 {
		t.Errorf("%d sums and %d offsets", len(s.sums), len(s.committed))
	}
}

func TestRemovedRecordsCountOnce(t *testing.T) {
	all, now := &New(Options{}).losses, time.Now()
	for i := range 2 * maxLosses {
		all.add(at(fmt.Sprint(i), 0, false), 2, now)
	}
	for _, step := range []struct{ offset, start, want int64 }{{5, 20, 15}, {5, 20, 0}, {5, 30, 10}, {40, 45, 5}} {
		if n := all.add(at("g", step.offset, true), step.start, now); n != step.want {
			t.Errorf("%+v: got %d", step, n)
		}
	}
	all.endSample(now)
	if list, dropped := all.list(); len(list) != maxLosses/2+1 || list[0].records != 30 || dropped != maxLosses*3/2 {
		t.Errorf("%d losses, %d dropped, first %+v", len(list), dropped, list[0])
	}
	if len(all.notes(now)) != maxLossNotes || len(all.notes(now.Add(2*noteLoss))) != 0 {
		t.Error("the notes have no bound, or no end")
	}
	all.markPresent(at("g", 50, true))
	all.endSample(now)
	if len(all.of) != 1 || all.gaps != 1 {
		t.Errorf("deleted groups leave %d losses and %d gaps", len(all.of), all.gaps)
	}
}
