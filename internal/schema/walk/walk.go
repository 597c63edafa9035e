// Package walk has the limits and the messages for walks through schemas and values, which all formats share. A small
// schema can ask for any amount of work, so each walk counts its steps (rule G14).
package walk

import (
	"fmt"

	"chronik/internal/schema"
)

// EachSource calls visit once for each schema that src imports, directly or not, and then for src with an empty name.
// A schema comes after its imports.
func EachSource(src *schema.Source, visit func(name string, src *schema.Source) error) error {
	seen := map[*schema.Source]bool{}
	var walk func(*schema.Source, int) error
	walk = func(from *schema.Source, depth int) error {
		if depth > schema.MaxDepth {
			return fmt.Errorf("the references have more than %d levels", schema.MaxDepth)
		}
		for _, imp := range from.Imports {
			if seen[imp.Source] { // rule G14
				continue
			}
			seen[imp.Source] = true
			if imp.Format != src.Format {
				return fmt.Errorf("the reference %.100q has the type %s, not %s", imp.Name, imp.Format, src.Format)
			}
			if err := walk(imp.Source, depth+1); err != nil {
				return err
			}
			if err := visit(imp.Name, imp.Source); err != nil {
				return fmt.Errorf("in the reference %.100q: %w", imp.Name, err)
			}
		}
		return nil
	}
	if err := walk(src, 0); err != nil {
		return err
	}
	return visit("", src)
}
