//go:build integration

package reference

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

const findingsPage = `# Health findings

<!-- Generated from internal/base/finding. Change the table there and run make docs. -->

This page lists what ´chronik health´, ´chronik status´ and the console can report. Scripts find the names in the field
´kind´ of each element of ´problems´. Later releases may add kinds. [Health and diagnostics](health.md) explains the verdict.

## Kinds

An ´error´ or a ´warning´ makes the cluster unhealthy, and a ´note´ does not. A finding has the advice for its case, which may
differ from the usual one.

| kind | levels | meaning | usual advice |
|---|---|---|---|
%s
## Impact on clients

With an error, [clients are affected](health.md#impact-on-clients):

| error | reason |
|---|---|
%s
With one of these, they may be affected:

- Warnings: %s.
- Notes: %s.

The other warnings cost only redundancy or headroom.

## Causes and effects

A cause is shown together with its effects on the same nodes. If two causes explain a finding, it goes to the one that
is higher in this table.

| cause | effects |
|---|---|
%s`

func TestFindings(t *testing.T) {
	var kinds, symptoms, causes table
	noticed := map[string][]string{}
	for _, k := range finding.All() {
		kinds.add(code(k.Name), strings.Join(k.Levels, ", "), meaningOf(k.Means), adviceOf(k.Row))
		if k.Symptom != "" {
			symptoms.add(code(k.Name), meaningOf(k.Symptom))
		}
		if slices.Contains(k.Levels, k.Noticed) {
			noticed[k.Noticed] = append(noticed[k.Noticed], code(k.Name))
		}
	}
	for _, k := range finding.Faults() {
		var effects []string
		for _, effect := range k.Effects {
			effects = append(effects, code(effect.Name))
		}
		cause := code(k.Name)
		if k.AnyNode {
			cause += ", on any node"
		}
		causes.add(cause, strings.Join(effects, ", "))
	}
	upToDate(t, "docs/reference/findings.md", fmt.Sprintf(markdown(findingsPage), kinds, symptoms,
		strings.Join(noticed[api.LevelWarning], ", "), strings.Join(noticed[api.LevelNote], ", "), causes))
}

// partOfAdvice matches a command, a page of the manual, or a word that is code.
var partOfAdvice = regexp.MustCompile(`'chronik [^']*'|docs/[a-z/-]+\.md(#[a-z0-9-]+)?|--[a-z-]+|` + codeWord.String())

// adviceOf returns the advice and the runbook of a kind as Markdown.
func adviceOf(r finding.Row) string {
	steps := r.Advice
	if r.Runbook != "" && !strings.Contains(strings.Join(steps, " "), r.Runbook) {
		steps = append(slices.Clip(steps), "see "+r.Runbook)
	}
	text := finding.Placeholder.ReplaceAllString(strings.Join(steps, "; "), "$1")
	return partOfAdvice.ReplaceAllStringFunc(text, func(part string) string {
		path, isPage := strings.CutPrefix(part, "docs/")
		if !isPage {
			return code(strings.Trim(part, "'"))
		}
		title := strings.TrimSuffix(path[strings.LastIndexAny(path, "/#")+1:], ".md")
		title = strings.ToUpper(title[:1]) + strings.ReplaceAll(title[1:], "-", " ")
		return fmt.Sprintf("[%s](%s)", title, strings.TrimPrefix("../"+path, "../reference/"))
	})
}
