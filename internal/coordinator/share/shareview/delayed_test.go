package shareview

import (
	"errors"
	"testing"

	"chronik/internal/base/api"
)

func TestPositionIsReadStrictly(t *testing.T) {
	want := position{1893456000000, 77, 5}
	if got, err := parsePosition(want.String()); got != want || err != nil {
		t.Errorf("%v, %v", got, err)
	}
	for _, text := range []string{"x", "1.2", "1.2.3.4", "1.-2.3", "1.2.99999999999999999999", " 1.2.3"} {
		if _, err := parsePosition(text); !errors.Is(err, api.ErrInput) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestLimitOfAPeerIsChecked(t *testing.T) {
	for _, limit := range []int{-1, 0, maxDelayed + 1} {
		if _, err := new(Viewer).serveDelayed(t.Context(), delayedQuestion{Limit: limit}); !errors.Is(err, errMessage) {
			t.Errorf("%d: %v", limit, err)
		}
	}
}
