//go:build integration

package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestStepsCountForTheTestedPackage(t *testing.T) {
	var log, out strings.Builder
	for _, step := range [][2]string{
		{"asm", "a"}, {"compile", "a [b.test]"}, {"compile", "b.test"}, {"vet", "b"}, {"link", "b.test"}, {"b.test", ""},
	} {
		kind, pkg := classify(step[0], step[1], "b")
		fmt.Fprintln(&log, kind, pkg, 1)
	}
	const want = ` compile     vet    link     run     sum
     3.0     1.0     1.0     1.0     6.0  (all packages)
     2.0     1.0     1.0     1.0     5.0  b
     0.0     0.0     0.0     0.0     2.0  (the go command, the C compiler and this program)
     1.0     0.0     0.0     0.0     1.0  a
`
	if err := printTimes(&out, log.String(), 8); err != nil || out.String() != want {
		t.Errorf("error %v after the output:\n%s", err, &out)
	}
}
