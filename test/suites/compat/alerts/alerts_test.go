//go:build long

// Package alerts tests the rules of deploy/alerts.yaml in a real Prometheus beside real nodes: make compat WHAT=alerts.
//
// Each scenario has its own cluster and its own Prometheus, and causes real faults. No series is made up. The rules
// are those of the release, except that their durations are shortened by one formula, see short. The real durations
// are tested with promtool, in deploy/testdata/alerts_test.yaml.
package alerts

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// scenarios has the alerts that must fire in each scenario, without the prefix of their names.
var scenarios = []struct {
	name   string
	run    func(*testing.T) *prometheus
	alerts string
}{
	{
		"lag", lagDuringRestart,
		"ConsumersLag ConsumersAreLate JobsAreOld OffsetBeyondEnd RecordsRemovedUnread JobsGivenUp",
	},
	{"mirror", mirrorDuringRestart, "MirrorBehind MirrorStopped MirrorOffsetsStalled MirrorLateWrites WayBackBehind"},
	{"outage", growingOutage, "NodeDown NoMajority NotMonitored"},
	{"store", failingStore, "DrillOld DrillFailed ColdSegmentLost BackupAtRisk BackupOld TierBehind BackupNotShared"},
	{"link", brokenLink, "PeerUnreachable NoLeader UnderReplicated TransactionHangs LagUnknown"},
	{"quiet", ordinaryRestart, ""},
	{
		"starved", starvedNode,
		"NodeDemoted NodeSick NodeOverloaded NodeNotScraped MaintenanceForgotten UpgradeNotFinalized",
	},
	{"backfill", stalledBackfill, "Backfilling ReturnStalled BackgroundJobFails LastCopy"},
	{"disks", fillingDisks, "DiskNearlyFull RaftlogDiskNearlyFull DiskFull"},
	{"losses", unreadableLosses, "WritesLost"},
	{"files", corruptFiles, "RecordsDamaged ReplicaBroken ReplicaQuarantined CompactionFails"},
	{
		"access", failingAccess,
		"CertificateExpires CertificateProblem LoginsFail ClientsRefused ClientLimitNear ClientFloods",
	},
	{"applications", faultyApplications, "GroupRebalances SeriesDropped RecordsRefused DeadLettersBlocked JobsRemoved"},
}

func TestEachRuleHasAFault(t *testing.T) {
	var caused []string
	for _, s := range scenarios {
		caused = append(caused, strings.Fields(s.alerts)...)
	}

	rules := regexp.MustCompile(`\balert: (\w+)`).FindAllStringSubmatch(releasedRules(), -1)
	for _, rule := range rules {
		if !slices.Contains(caused, strings.TrimPrefix(rule[1], prefix)) {
			t.Errorf("no scenario has the fault of %s", rule[1])
		}
	}
	if len(rules) != len(caused) {
		t.Errorf("there are %d rules, and the scenarios name %d", len(rules), len(caused))
	}
}

func TestFaults(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_PROMETHEUS") == "" {
		t.Skip("needs Prometheus, kcat and root: run make compat WHAT=alerts")
	}

	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()

			p := s.run(t)
			p.awaitFired(strings.Fields(s.alerts)...)
			p.checkRules()
		})
	}
}
