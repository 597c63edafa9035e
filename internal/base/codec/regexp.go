package codec

import "regexp/syntax"

// RegexpSize estimates the instructions of a regular expression before it is compiled, with its repetitions written
// out. It cannot overflow: the parser limits the depth of the tree, and the product of nested repetitions.
func RegexpSize(tree *syntax.Regexp) int {
	n := 1
	if tree.Op == syntax.OpLiteral {
		n = len(tree.Rune)
	}
	for _, sub := range tree.Sub {
		n += RegexpSize(sub)
	}
	return n * max(1, tree.Min, tree.Max)
}
