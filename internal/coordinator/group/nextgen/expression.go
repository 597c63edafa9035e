package nextgen

import (
	"fmt"
	"regexp"
	"regexp/syntax"

	"chronik/internal/base/codec"
)

// maxSteps bounds a regular expression whose repetitions are written out. Its memory and its time grow with that size.
const maxSteps = 100_000

// Matcher returns a function that reports whether a regular expression matches a whole name.
func Matcher(expression string) (func(name string) bool, error) {
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if codec.RegexpSize(tree) > maxSteps {
		return nil, fmt.Errorf("with its repetitions, the expression has more than %d parts", maxSteps)
	}
	re, err := regexp.Compile(expression)
	if err != nil {
		return nil, err
	}
	re.Longest()
	return func(name string) bool {
		at := re.FindStringIndex(name)
		return at != nil && at[0] == 0 && at[1] == len(name)
	}, nil
}
