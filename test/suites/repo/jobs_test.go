package repo

import (
	"go/ast"
	"go/types"
	"os"
	"strconv"
	"strings"
	"testing"
)

// TestJobsAreExplained checks that each background job can report its failure, and has a row in the manual. It cannot
// look up a name that the code computes.
func TestJobsAreExplained(t *testing.T) {
	t.Chdir(root)
	manual, err := os.ReadFile("docs/reference/node-recovery.md")
	if err != nil {
		t.Fatal(err)
	}
	seen := 0
	eachImport(t, "internal", func(file, imported string) {
		if imported != "chronik/internal/base/jobs" || isTest(file) {
			return
		}
		for _, job := range jobsIn(t, file) {
			seen++
			for _, field := range []string{"Name", "Do", "Failure"} {
				if job[field] == "" {
					t.Errorf("%s: the job %s lacks the field %s", file, job["Name"], field)
				}
			}
			name, err := strconv.Unquote(job["Name"])
			if err == nil && !strings.Contains(string(manual), "`"+name+"`") {
				t.Errorf("%s: the job %q has no row in docs/reference/node-recovery.md", file, name)
			}
		}
	})
	if seen == 0 {
		t.Error("no job was found")
	}
}

// jobsIn returns the code of the fields of each jobs.Job in a file, by their names.
func jobsIn(t *testing.T, file string) (jobs []map[string]string) {
	t.Helper()
	f, err := parseSource(file)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(f) {
		literal, ok := n.(*ast.CompositeLit)
		if !ok || literal.Type == nil || types.ExprString(literal.Type) != "jobs.Job" {
			continue
		}
		job := map[string]string{}
		for _, element := range literal.Elts {
			if field, ok := element.(*ast.KeyValueExpr); ok {
				job[types.ExprString(field.Key)] = types.ExprString(field.Value)
			}
		}
		jobs = append(jobs, job)
	}
	return jobs
}
