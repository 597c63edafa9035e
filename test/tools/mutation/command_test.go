//go:build integration

package main

import (
	"slices"
	"testing"
	"time"
)

func TestRunEndsAtTheFirstFailedTest(t *testing.T) {
	const script = `printf '{"Action":"fail","Package":"a",'; sleep 0.1; echo '"Test":"TestB/c"}'; sleep 60`
	o := judgeTests(command{limit: 30 * time.Second, until: testFailed}.run(t.Context(), "sh", "-c", script))
	if o.state != red || !slices.Equal(o.failed, []string{"a: TestB"}) {
		t.Errorf("%s: %q", o.state, o.failed)
	}
}
