package certs

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Mapping makes user names of the names in certificates, by Kafka's ssl.principal.mapping.rules. The first rule that
// matches counts. The rule DEFAULT returns the whole name.
type Mapping struct{ rules []rule }

// rule is RULE:pattern/replacement/, with an L or U at the end for lower or upper case.
type rule struct {
	pattern     *regexp.Regexp // finds the pattern; nil: the rule DEFAULT
	whole       *regexp.Regexp // matches only whole names
	replacement []part
	change      func(string) string // the case; may be nil
}

// part is a piece of a replacement: a text, or the number of a group. Group 0 is the whole match.
type part struct {
	text  string
	group int // -1: text
}

// ruleText matches one rule with the comma after it.
var ruleText = regexp.MustCompile(`^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))?\s*(?:,|$)`)

// ParseMapping reads rules that commas separate.
func ParseMapping(text string) (*Mapping, error) {
	m := &Mapping{}
	for rest := text; rest != ""; {
		found := ruleText.FindStringSubmatch(rest)
		if found == nil {
			return nil, fmt.Errorf("%q is no rule: want DEFAULT or RULE:pattern/replacement/", strings.TrimSpace(rest))
		}
		rest = rest[len(found[0]):]
		switch {
		case found[1] != "":
			m.rules = append(m.rules, rule{})
		case strings.Contains(found[0], "RULE:"):
			r, err := newRule(found[2], found[3], found[4])
			if err != nil {
				return nil, err
			}
			m.rules = append(m.rules, r)
		}
	}
	if len(m.rules) == 0 {
		return nil, errors.New("there is no rule: want DEFAULT or RULE:pattern/replacement/")
	}
	return m, nil
}

func newRule(pattern, replacement, caseFlag string) (r rule, err error) {
	if strings.Contains(pattern, "&&") {
		return r, fmt.Errorf("pattern %q: && is not supported", pattern) // Go would read it as two letters
	}
	if r.pattern, err = regexp.Compile(pattern); err != nil {
		return r, fmt.Errorf("pattern %q: %w", pattern, err)
	}
	r.whole = regexp.MustCompile(`\A(?:` + pattern + `)\z`)
	r.change = map[string]func(string) string{"L": strings.ToLower, "U": strings.ToUpper}[caseFlag]
	r.replacement, err = parseReplacement(replacement, r.pattern.NumSubexp())
	return r, err
}

// parseReplacement reads a replacement as Java does: $2 is the second group, and a backslash makes the next character a
// text. A number has as many digits as there can be groups. Kafka takes $4 as a text if there are only three groups.
func parseReplacement(text string, groups int) ([]part, error) {
	var parts []part
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && i+1 < len(text):
			i++
			parts = append(parts, part{text[i : i+1], -1})
		case text[i] == '$':
			end := i + 1
			for end < len(text) && text[end] >= '0' && text[end] <= '9' && end-i <= 3 {
				end++
			}
			if end == i+1 {
				return nil, fmt.Errorf("replacement %q: want a number after $, or \\$", text)
			}
			for end > i+2 && number(text[i+1:end]) > groups {
				end--
			}
			if n := number(text[i+1 : end]); n <= groups {
				parts = append(parts, part{group: n})
			} else {
				parts = append(parts, part{text[i:end], -1})
			}
			i = end - 1
		default:
			parts = append(parts, part{text[i : i+1], -1})
		}
	}
	return parts, nil
}

func number(digits string) int {
	n, _ := strconv.Atoi(digits) // three digits at most
	return n
}

// User returns the user name for a certificate's name. It returns an error if no rule matches, or the result is empty.
func (m *Mapping) User(name string) (string, error) {
	for _, r := range m.rules {
		if r.pattern == nil {
			if name == "" {
				break
			}
			return name, nil
		}
		if !r.whole.MatchString(name) {
			continue
		}
		if user := r.apply(name); user != "" {
			return user, nil
		}
		return "", fmt.Errorf("a rule of auth.principal makes an empty user name of %q", name)
	}
	return "", fmt.Errorf("no rule of auth.principal matches the certificate's name %q", name)
}

// apply replaces each match of the pattern, as Kafka does, not the whole name: both differ for a pattern that also
// matches a part.
func (r rule) apply(name string) string {
	var b strings.Builder
	at := 0
	for _, found := range r.pattern.FindAllStringSubmatchIndex(name, -1) {
		b.WriteString(name[at:found[0]])
		for _, p := range r.replacement {
			if p.group < 0 {
				b.WriteString(p.text)
			} else if from := found[2*p.group]; from >= 0 {
				b.WriteString(name[from:found[2*p.group+1]])
			}
		}
		at = found[1]
	}
	b.WriteString(name[at:])
	if r.change != nil {
		return r.change(b.String())
	}
	return b.String()
}
