package feature

import (
	"fmt"
	"testing"
	"time"
)

func TestEachVersionHasARelease(t *testing.T) {
	for v := OldestPeer; v <= Latest; v++ {
		if got, ok := OfRelease(v.Release()); !ok || got != v {
			t.Errorf("version %d is missing in releases", v)
		}
	}
}

// TestOfRelease: 0.10 is not 0.1, as it would be as a number or by its prefix.
func TestOfRelease(t *testing.T) {
	for release, want := range map[string]Version{
		"0.10": V010, "0.10.0": V010, "v0.10.0": V010,
		"0.1": 0, "0.1.0": 0, "0.100": 0, "0.9": 0, "": 0,
	} {
		if got, ok := OfRelease(release); got != want || ok != (want != 0) {
			t.Errorf("release %q has the version %d (%t), want %d", release, got, ok, want)
		}
	}
}

// TestStoredForm: these limits are a format, so they never change.
func TestStoredForm(t *testing.T) {
	hold := Hold{Version: 13, Since: time.Unix(1000, 0).UTC(), Late: true}
	limits := map[string]float64{}
	for name, value := range hold.QuotaLimits() {
		if value != nil {
			limits[name] = *value
		}
	}
	const want = "map[consumer_byte_rate:1000 producer_byte_rate:13 request_percentage:1]"
	if got := HoldFromQuota(limits); fmt.Sprint(limits) != want || *got != hold {
		t.Errorf("stored as %v, and read as %+v", limits, got)
	}

	for stored, want := range map[float64]Version{1: V061, 14: V07, 1e300: V07} {
		odd := HoldFromQuota(map[string]float64{"producer_byte_rate": stored, "consumer_byte_rate": 1e300})
		if _, err := odd.Since.MarshalJSON(); err != nil || odd.Version != want {
			t.Errorf("%v is read as %+v: %v", stored, odd, err)
		}
	}
}
