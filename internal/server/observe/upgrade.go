package observe

import (
	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/upgrade"
)

func (v *View) upgradeHold(img *metadata.Image) *api.UpgradeHold {
	return upgrade.DescribeHold(img.UpgradeHold(), v.opt.Wall())
}

func (v *View) collectUpgradeHold(ch chan<- prometheus.Metric) {
	var seconds int64
	if h := v.upgradeHold(v.opt.Metadata.Image()); h != nil {
		seconds = h.Seconds
	}
	metric.Gauge(ch, "chronik_broker_upgrade_hold_seconds", "How long the cluster's upgrade has been held, or 0.", seconds)
}
