package repo

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chronik/internal/base/finding"
)

var (
	// handMadeProblem matches a literal with fields, also as the element of a list, and the assignment of a level.
	handMadeProblem = regexp.MustCompile(`[^\]\w](base)?api\.Problem\{[^}]|api\.Problem\{\s*\{|\.Level = (base)?api\.`)
	// reportedKinds matches the constants of kinds that nodes report without a Problem.
	reportedKinds = regexp.MustCompile(`(?s)// Kinds of a (FailingJob|MirrorProblem)\..*?\n\)`)
	quotedKind    = regexp.MustCompile(`"([a-z_]+)"`)
	// consoleKinds matches the kinds with which the console compares that of a problem.
	consoleKinds = regexp.MustCompile(`\[[^\]]*\]\.includes\(kind\)|\b(p\.)?kind === "\w+"`)
)

// TestFindingsComeFromTheTable finds the ways around package finding that the compiler accepts.
func TestFindingsComeFromTheTable(t *testing.T) {
	t.Chdir(root)
	var named []string
	for _, path := range filesBelow(t, "internal") {
		if filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "base/finding/") {
			continue
		}
		text := read(t, path)
		named = append(named, reportedKinds.FindAllString(text, -1)...)
		if found := handMadeProblem.FindString(text); found != "" {
			t.Errorf("%s has %q: make the problem from a row of package finding", path, found)
		}
		if strings.Contains(text, "finding.Reported(") && !strings.Contains(path, "server/health/") {
			t.Errorf("%s: finding.Reported is only for the kinds in the reports of nodes", path)
		}
	}
	if len(named) != 2 {
		t.Errorf("%d lists of reported kinds, want those of jobs and mirrors", len(named))
	}

	for _, page := range []string{"problems.tsx", "dead-letters.tsx"} {
		named = append(named, consoleKinds.FindAllString(read(t, "console/src/pages/"+page), -1)...)
	}
	for _, kind := range quotedKind.FindAllStringSubmatch(strings.Join(named, " "), -1) {
		if finding.Reported(kind[1]).Means == "" {
			t.Errorf("the kind %s has no row in package finding", kind[1])
		}
	}
}
