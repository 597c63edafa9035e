package testkit

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A Transcript compares the outputs of a test's steps with its golden file. A step, such as a command line, is the name
// of its section. The zero value is ready for use.
type Transcript struct {
	// Masks apply to all steps and outputs.
	Masks []Mask

	seen map[[2]string]int // by test and step
}

// Golden compares the output of a step. A step that is repeated gets a number, so its order must not vary.
func (tr *Transcript) Golden(tb testing.TB, step, output string, masks ...Mask) {
	tb.Helper()
	masks = slices.Concat(tr.Masks, masks)
	name := fmt.Sprintf("%.150s", strings.Join(strings.Fields(normalize(step, masks)), " "))

	if tr.seen == nil {
		tr.seen = map[[2]string]int{}
	}
	key := [2]string{tb.Name(), name}
	if tr.seen[key]++; tr.seen[key] > 1 {
		name += fmt.Sprintf(" (%d)", tr.seen[key])
	}
	Golden(tb, name, output, masks...)
}

// Mask replaces a value in all later steps and outputs.
func (tr *Transcript) Mask(value, with string) {
	tr.Masks = append(tr.Masks, MaskValue(value, with))
}

// transcripts has a *Transcript for each running test that has called GoldenStep.
var transcripts sync.Map

// GoldenStep is Transcript.Golden for helpers that have only the test.
func GoldenStep(tb testing.TB, step, output string, masks ...Mask) {
	tb.Helper()
	tr, known := transcripts.LoadOrStore(tb, &Transcript{})
	if !known {
		tb.Cleanup(func() { transcripts.Delete(tb) })
	}
	tr.(*Transcript).Golden(tb, step, output, masks...)
}

var idLike = regexp.MustCompile(`[\w-]{22,}(==)?`)

// MaskIDs is a Mask for the ids of clusters, topics and data directories, which are 16 random bytes in base64.
func MaskIDs(text string) string {
	return idLike.ReplaceAllStringFunc(text, func(word string) string {
		if len(strings.TrimSuffix(word, "==")) != 22 || strings.Trim(word, "abcdefghijklmnopqrstuvwxyz_-") == "" {
			return word
		}
		return "<id>"
	})
}
