package nextgen

import (
	"fmt"
	"regexp"
	"regexp/syntax"
)

// maxSteps bounds a regular expression whose repetitions are written out. Its memory and its time grow with that size.
const maxSteps = 100_000

// Matcher returns a function that reports whether a regular expression matches a whole name.
func Matcher(expression string) (func(name string) bool, error) {
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if steps(tree) > maxSteps {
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

func steps(re *syntax.Regexp) int {
	n := 1
	if re.Op == syntax.OpLiteral {
		n = len(re.Rune)
	}
	for _, sub := range re.Sub {
		n += steps(sub)
	}
	if re.Op == syntax.OpRepeat { // the parser allows 1,000 in all
		n *= max(re.Min, re.Max, 1)
	}
	return n
}
