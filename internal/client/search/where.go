package search

// The language of the search field and of 'chronik consume --where'. docs/reference/record-formats.md#search-syntax describes it for users, and
// decision 46 says why no library parses it.
//
//	or        = and { "or" and }
//	and       = single { "and" single }
//	single    = "not" single | "(" or ")" | quoted text | name "exists" | name operator value
//	operator  = "=" | "!=" | "<" | "<=" | ">" | ">=" | "contains" | "matches"

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"chronik/internal/base/api"
	"chronik/internal/storage/record"
)

// maxWhereDepth limits the brackets and the uses of "not" around a condition.
const maxWhereDepth = 20

// WhereError is the reason why a search cannot be understood.
type WhereError struct {
	// Message has the position, the reason and the example.
	Message string `json:"message"`
	// Position is that of the first wrong character. It counts code points from 1, and is behind the last one if
	// something is missing at the end.
	Position int `json:"position"`
	// Length is the number of code points that are wrong.
	Length int `json:"length"`
	// Example is a valid search of the same kind.
	Example string `json:"example"`
}

func (e *WhereError) Error() string { return e.Message }
func (e *WhereError) Unwrap() error { return api.ErrInput }

const (
	plainExample = "status = PAID and total > 990"
	quoteExample = `name = "Ada Lovelace"`
	pathExample  = `items[0].sku = x or ["first name"] = Ada`
)

var (
	quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// hasOperator matches text that must be conditions, and resembles text that may be meant as conditions.
	hasOperator = regexp.MustCompile(`(?i)[=<>~≤≥≠]|\S\s+(contains|matches|exists)(\s|\)|$)`)
	resembles   = regexp.MustCompile(
		`(?i)\s(and|or|is|like|eq|ne|gt|lt|contain|match|exist)(\s|$)|\sin\s*[(\[]|&&|\|\||^(not\s|!)|^[a-z_][\w.]*:[^/]`)
)

// addWhere adds the terms of a search. Text without an operator is searched as it is.
func (f *Filter) addWhere(text string, now time.Time) error {
	plain := strings.TrimSpace(text)
	if plain == "" {
		return nil
	}
	p := &parser{text: text, filter: f, now: now}
	if len(text) > maxConditionBytes {
		p.fail(maxConditionBytes, len(text), plainExample, "it has more than %d bytes", maxConditionBytes)
		return p.err
	}
	found := p.or(0)
	p.skipWhitespace()
	if p.err == nil && p.at < len(text) {
		p.unexpected()
	}
	outside := quotedText.ReplaceAllString(plain, `""`)
	switch {
	case p.err == nil:
		f.terms = append(f.terms, found)
		for _, s := range p.subjects {
			f.use(s)
		}
		return nil
	case hasOperator.MatchString(outside):
		return p.err
	case resembles.MatchString(outside):
		f.warnings = append(f.warnings, "The search has no operator, so it is taken as plain text. Conditions look "+
			"like this: "+plainExample+". Text in quotes gets no warning.")
	}
	f.terms = append(f.terms, plainTerm(plain))
	return nil
}

func plainTerm(text string) term {
	return textTerm(text, "value matches "+quoteRegex("(?i)"+regexp.QuoteMeta(text)))
}

func quoteRegex(text string) string { return `"` + strings.ReplaceAll(text, `"`, `\"`) + `"` }

// parser reads a search. After its first error it is at the end of the text, and its results mean nothing.
type parser struct {
	text string
	at   int
	err  *WhereError

	filter     *Filter
	now        time.Time
	conditions int
	subjects   []*subject
}

func (p *parser) fail(from, to int, example, format string, args ...any) {
	if p.err == nil {
		position := utf8.RuneCountInString(p.text[:from]) + 1
		p.err = &WhereError{
			Message: fmt.Sprintf("The search cannot be understood at position %d: %s. Example: %s", position,
				fmt.Sprintf(format, args...), example),
			Position: position, Length: utf8.RuneCountInString(p.text[from:to]), Example: example,
		}
	}
	p.at = len(p.text)
}

// failHere fails at the next word.
func (p *parser) failHere(example, format string, args ...any) {
	p.fail(p.at, p.endOf(unicode.IsSpace), example, format, args...)
}

// unexpected fails at text that follows a complete condition.
func (p *parser) unexpected() {
	if p.text[p.at] == ')' {
		p.fail(p.at, p.at+1, "(a = 1 or b = 2) and c = 3", "this bracket was not opened")
		return
	}
	p.failHere(quoteExample+" and total > 990", `"and" or "or" is missing, or a value with spaces lacks its quotes`)
}

// endOf returns the place of the next character that ends something, or the end of the text.
func (p *parser) endOf(ends func(rune) bool) int {
	if n := strings.IndexFunc(p.text[p.at:], ends); n >= 0 {
		return p.at + n
	}
	return len(p.text)
}

func (p *parser) skipWhitespace() { p.at = p.endOf(func(r rune) bool { return !unicode.IsSpace(r) }) }

func endsName(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune(`=<>!~≤≥≠()[]."'&|,“”„`, r)
}

// sign reads one of the signs, if the text goes on with it.
func (p *parser) sign(signs ...string) string {
	for _, s := range signs {
		if strings.HasPrefix(p.text[p.at:], s) {
			p.at += len(s)
			return s
		}
	}
	return ""
}

// keyword reads blanks, and then the word in any case or one of the signs.
func (p *parser) keyword(word string, signs ...string) bool {
	p.skipWhitespace()
	end := p.endOf(func(r rune) bool { return endsName(r) && r != '.' && r != '[' })
	if !strings.EqualFold(p.text[p.at:end], word) {
		return p.sign(signs...) != ""
	}
	p.at = end
	return true
}

// noted returns the term for the text that was read since from.
func (p *parser) noted(from int, test func(*candidate) bool) *simpleTerm {
	return &simpleTerm{test: test, lack: "meets the condition " + strings.TrimSpace(p.text[from:p.at]) + "."}
}

func (p *parser) or(depth int) term {
	from := p.at
	terms := []term{p.and(depth)}
	for p.keyword("or", "||") {
		terms = append(terms, p.and(depth))
	}
	if len(terms) == 1 {
		return terms[0]
	}
	return p.noted(from, func(c *candidate) bool {
		return slices.ContainsFunc(terms, func(t term) bool { return t.holds(c) })
	})
}

func (p *parser) and(depth int) term {
	terms := allOf{p.single(depth)}
	for p.keyword("and", "&&") {
		terms = append(terms, p.single(depth))
	}
	return terms
}

func (p *parser) single(depth int) term {
	p.skipWhitespace()
	from := p.at
	switch {
	case depth > maxWhereDepth:
		p.failHere(plainExample, "it has more than %d levels", maxWhereDepth)
		return nil
	case p.keyword("not"):
		t := p.single(depth + 1)
		return p.noted(from, func(c *candidate) bool { return !t.holds(c) })
	case p.sign("(") != "":
		t := p.or(depth + 1)
		p.skipWhitespace()
		if p.at == len(p.text) {
			p.fail(from, from+1, "(a = 1 or b = 2) and c = 3", "this bracket is not closed")
		} else if p.sign(")") == "" {
			p.unexpected()
		}
		return t
	case p.at == len(p.text) || p.keyword("and") || p.keyword("or"):
		p.fail(from, p.at, plainExample, "a condition is missing")
		return nil
	}
	p.conditions++
	if p.conditions > maxConditions {
		p.failHere(plainExample, "it has more than %d conditions", maxConditions)
	}
	return p.condition()
}

// condition reads a comparison, or a text in quotes.
func (p *parser) condition() term {
	from := p.at
	text, _, isQuoted := p.quoted()
	if isQuoted && p.operator() == "" && p.sign(".", "[") == "" {
		return plainTerm(text)
	}
	if p.err == nil {
		p.at = from
	}
	s := p.subject()
	p.skipWhitespace()
	operatorAt := p.at
	operator := p.operator()
	switch {
	case operator == "":
		p.failHere(plainExample, "want =, !=, <, <=, >, >=, contains, matches or exists after %.40q; plain text with "+
			"such signs or words needs quotes", s.text)
	case s.kind >= ofPartition && orders[operator] == nil:
		p.fail(operatorAt, p.at, "offset >= 100", "%s has no operator %s", s.text, operator)
	}
	test := p.comparison(s, operator)
	if p.err != nil {
		return nil
	}
	p.subjects = append(p.subjects, s)
	n := p.noted(from, nil)
	n.about, n.test = s, func(c *candidate) bool {
		s.kindCheck.probe(c)
		found := test(c)
		if !found && !n.met {
			s.noteExample(c)
		}
		return found
	}
	return n
}

// use prepares the filter for a subject of its conditions.
func (f *Filter) use(s *subject) {
	if s.isField() {
		f.paths[s.kind].Add(s.path)
	}
	if s.path != "" {
		f.unseen = append(f.unseen, s)
	}
	if s.fullPath != s.path && !slices.ContainsFunc(f.reserved, func(o *subject) bool { return o.text == s.text }) {
		f.reserved = append(f.reserved, s)
		f.paths[PartValue].Add(s.fullPath)
	}
}

// operator reads an operator, and returns its usual spelling; "" if there is none.
func (p *parser) operator() string {
	for _, word := range []string{"contains", "matches", "exists"} {
		if p.keyword(word) {
			return word
		}
	}
	sign := p.sign("===", "!==", "==", "!=", "<>", "<=", ">=", "=", "<", ">")
	return cmp.Or(map[string]string{"===": "=", "==": "=", "!==": "!=", "<>": "!="}[sign], sign)
}

// comparison reads the value after an operator, and returns the test for a record.
func (p *parser) comparison(s *subject, operator string) func(*candidate) bool {
	if operator == "exists" && s.path != "" {
		return s.in
	}
	if operator == "exists" {
		return func(c *candidate) bool { return c.bytesOf(int(s.kind)) != nil }
	}
	p.skipWhitespace()
	from := p.at
	o, raw := p.operand(operator)
	want := field{path: s.path, objects: true}
	if s.kind == ofTime {
		p.filter.forRecordTime(o)
	} else if orders[operator] != nil {
		p.filter.checkKind(s, operator, o)
	}
	switch {
	case s.kind == ofTime && o.isTime:
		wanted := orders[operator]
		return func(c *candidate) bool {
			dated := c.Timestamp != record.NoTimestamp
			return dated && slices.Contains(wanted, o.compareTime(time.UnixMilli(c.Timestamp)))
		}
	case s.kind >= ofPartition:
		if !o.isNumber && s.kind == ofTime {
			p.fail(from, p.at, "time > 2026-12-24T18:00:00Z or time > now-30m", "this is no time")
		} else if !o.isNumber {
			p.fail(from, p.at, s.text+" = 3", "this is no number")
		}
		want = o.ordering("", operator)
	case operator == "contains":
		phrase := newPhrase(string(o.text))
		want.accepts = func(text []byte, isString bool) bool { return !isNull(text, isString) && phrase.in(text) }
	case operator == "matches":
		e, err := newExpression(raw)
		if err != nil {
			p.fail(from, p.at, `name matches "(?i)^ada"`, "%v", err)
		}
		f := p.filter
		want.accepts = func(text []byte, isString bool) bool { return !isNull(text, isString) && f.match(e, text) }
		f.hasRegex = true
	case operator == "=":
		want = o.equality(s.path)
	case operator == "!=":
		want = o.equality(s.path)
		return func(c *candidate) bool { return !s.has(c, &want) && s.in(c) }
	case !o.isNumber && !o.isTime && !o.quoted:
		p.fail(from, p.at, `total > 9.90 and day < 2026-12-24 and name >= "M"`,
			"%s needs a number, a time, or a text in quotes", operator)
	default:
		want = o.ordering(s.path, operator)
	}
	return func(c *candidate) bool { return s.has(c, &want) }
}

func isNull(text []byte, isString bool) bool { return !isString && string(text) == "null" }

// operand reads a value. raw has its escapes as they were written.
func (p *parser) operand(operator string) (o *operand, raw string) {
	text, raw, isQuoted := p.quoted()
	if !isQuoted {
		text = p.text[p.at:p.endOf(func(r rune) bool { return unicode.IsSpace(r) || r == ')' })]
		text, _, _ = strings.Cut(text, "&&")
		text, _, _ = strings.Cut(text, "||")
		switch wrong := strings.IndexAny(text, `=<>("“”„‘`); {
		case text == "":
			p.fail(p.at, p.at, "status = PAID", "a value is missing after %s", operator)
		case strings.ContainsAny(text[:1], "=<>~"):
			p.failHere(`total >= 990 and name matches "^A"`, "%s%c is no operator", operator, text[0])
		case wrong >= 0:
			r, size := utf8.DecodeRuneInString(text[wrong:])
			p.fail(p.at+wrong, p.at+wrong+size, quoteExample, "a value with %c needs straight quotes around it", r)
		default:
			p.at += len(text)
		}
		raw = text
	}
	o = newOperand(text, isQuoted, p.now)
	if o.span == time.Minute && !isEquality(operator) {
		o.span = 0 // For people, 18:00:30 is after 18:00.
	}
	return o, raw
}

// quoted reads a text in quotes, if one follows. Only double quotes have escapes, which are those of JSON.
func (p *parser) quoted() (text, raw string, ok bool) {
	from := p.at
	quote := p.sign(`"`, "'")
	if quote == "" {
		return "", "", false
	}
	var out []byte
	for rest := []byte(p.text[p.at:]); len(rest) > 0; {
		n := 1
		switch {
		case rest[0] == quote[0]:
			p.at++
			return string(out), p.text[from+1 : p.at-1], true
		case rest[0] == '\\' && quote == `"`:
			out, n = appendUnescaped(out, rest)
		default:
			out = append(out, rest[0])
		}
		rest, p.at = rest[n:], p.at+n
	}
	p.fail(from, from+1, quoteExample, "this quote is not closed")
	return "", "", true
}

// subject reads a name such as items[0].sku. The roots of jq and JSONPath mean the value.
func (p *parser) subject() *subject {
	from := p.at
	if strings.HasPrefix(p.text[p.at:], "$[") {
		p.at++
	}
	p.sign("$.", ".")
	var names []string
	for more := true; more; more = p.sign(".") != "" || strings.HasPrefix(p.text[p.at:], "[") {
		if name, ok := p.name(); ok {
			names = append(names, name)
		}
	}
	s := &subject{text: p.text[from:p.at], kind: ofValue, fullPath: strings.Join(names, ".")}
	s.path = s.fullPath
	if len(names) == 0 {
		p.fail(from, p.at, pathExample, "a name is missing")
		return s
	}
	kind, reserved := kindsByName[names[0]]
	if reserved && strings.HasPrefix(s.text, names[0]) && (kind < ofPartition || len(names) == 1) {
		s.kind, s.path = kind, strings.Join(names[1:], ".")
	}
	if s.kind == ofHeader && s.path == "" {
		p.fail(from, p.at, "header.trace = abc", "the name of the header is missing; value.header is a field")
	}
	s.exists = newField(reading{name: s.path})
	return s
}

// name reads one step of a path. ok is false for [] and [*], which mean each element and so change nothing.
func (p *parser) name() (name string, ok bool) {
	from := p.at
	if p.sign("[]", "[*]") != "" {
		return "", false
	}
	bracket := p.sign("[") != ""
	name, _, isQuoted := p.quoted()
	if !isQuoted {
		end := p.endOf(endsName)
		name, p.at = p.text[p.at:end], end
	}
	_, notNumber := strconv.ParseUint(name, 10, 31)
	switch {
	case bracket && (p.sign("]") == "" || (!isQuoted && notNumber != nil)):
		p.fail(from, p.at, pathExample, "want a position or a name in quotes between [ and ]")
	case name == "":
		p.at = from
		p.failHere(pathExample, "a name is missing; plain text with operators needs quotes")
	}
	return name, true
}
