package registry

import (
	"strings"
	"testing"
)

func TestUnknownParametersDeleteNothing(t *testing.T) {
	runScene(t, func(s *scene) {
		s.expect("POST /subjects/a/versions?newer=true "+text(`"int"`), id(1))
		for _, request := range []string{
			"DELETE /subjects/a?version=3", "DELETE /subjects/a?dryRun=true", "DELETE /subjects/a dry_run=true",
			"POST /subjects/b/versions?dry_run=true " + text(`"int"`),
		} {
			if got := s.ask(request); !strings.HasPrefix(got, "400") {
				t.Errorf("%s: %s", request, got)
			}
		}
		s.expect("DELETE /subjects/a?permanent=False {}", "[1]")
	})
}
