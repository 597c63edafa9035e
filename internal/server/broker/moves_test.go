package broker

import (
	"errors"
	"fmt"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/metadata"
)

// TestRequestErrors: the admin server refuses a request only if every node would refuse it. Text and advice stay.
func TestRequestErrors(t *testing.T) {
	for _, c := range []struct {
		err  error
		mark error
	}{
		{hint.With(fmt.Errorf("node 3 is the only node: %w", controller.ErrRefused), "add a node"), api.ErrRefused},
		{fmt.Errorf("submit: %w", metadata.ErrBrokerInUse), api.ErrRefused},
		{fmt.Errorf("%w: no leader", controller.ErrNotRead), api.ErrUnavailable},
	} {
		got := requestError(c.err)
		if !errors.Is(got, c.mark) || got.Error() != c.err.Error() || hint.Of(got) != hint.Of(c.err) {
			t.Errorf("%v: %v, hint %q", c.err, got, hint.Of(got))
		}
		if errors.Is(got, api.ErrRefused) && errors.Is(got, api.ErrUnavailable) {
			t.Errorf("%v has both marks", c.err)
		}
	}
	if requestError(nil) != nil {
		t.Error("no error became one")
	}
}
