package admin

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/client/adminapi"
)

func TestCodesOfKafkaErrors(t *testing.T) {
	for err, want := range map[error]adminapi.Code{
		kerr.TopicAlreadyExists: adminapi.TopicExists,
		kerr.PolicyViolation:    adminapi.Conflict,
		kerr.InvalidGroupID:     adminapi.InvalidRequest,
		kerr.RequestTimedOut:    adminapi.Unavailable,
	} {
		if got := operateCode(fmt.Errorf("a: %w", err)); got != want {
			t.Errorf("%v: %s, want %s", err, got, want)
		}
	}
}
