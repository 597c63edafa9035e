package clientconfig

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// login is the content of sasl.jaas.config.
type login struct {
	module  string // the class, without its package
	options map[string]string
}

// parseLogin reads one entry of a JAAS configuration: a class, the word required, options and a semicolon. Java also
// wants the semicolon, whose absence has only one meaning. Errors do not contain the text, because it has the password.
func parseLogin(text string) (login, error) {
	l := login{options: map[string]string{}}
	words, err := splitLogin(text)
	if err != nil {
		return l, err
	}
	if len(words) == 0 || words[0].equals {
		return l, errors.New("it does not begin with a class")
	}
	l.module = words[0].text[strings.LastIndexByte(words[0].text, '.')+1:]
	for i := 1; i < len(words); i++ {
		if !words[i].equals {
			continue
		}
		if i+1 == len(words) || words[i-1].equals || words[i+1].equals {
			return l, errors.New("an option has no value: write name=\"value\"")
		}
		l.options[words[i-1].text] = words[i+1].text
	}
	return l, nil
}

// word is a part of a JAAS configuration.
type word struct {
	text   string
	equals bool // an equals sign outside quotes
}

// splitLogin splits the text at blanks and equals signs, up to the semicolon. It removes comments and quotes, and
// replaces the escapes in these.
func splitLogin(text string) ([]word, error) {
	var words []word
	var now strings.Builder
	quote, begun := rune(0), false
	resume := 0 // the end of an escape or a comment
	end := func() {
		if begun {
			words = append(words, word{text: now.String()})
		}
		now.Reset()
		begun = false
	}
	for i, r := range text {
		inValue := len(words) > 0 && words[len(words)-1].equals && text[i-1] != '"'
		switch {
		case i < resume:
		case quote != 0 && r == '\\':
			escape := loginEscape.FindString(text[i+1:])
			now.WriteString(unescapeLogin(escape))
			resume = i + 1 + len(escape)
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			now.WriteRune(r)
		case r == '"' || r == '\'':
			quote, begun = r, true
		case strings.ContainsRune("“”„‘’«»", r):
			return nil, errors.New(`it has typographic quotes: type " instead`)
		case r == '/' && !inValue && loginComment.MatchString(text[i:]):
			end()
			resume = i + len(loginComment.FindString(text[i:]))
		case r == ';':
			end()
			return words, nil
		case r == '=':
			end()
			words = append(words, word{equals: true})
		case unicode.IsSpace(r):
			end()
		default:
			now.WriteRune(r)
			begun = true
		}
	}
	if quote != 0 {
		return nil, errors.New("a quote is not closed")
	}
	end()
	return words, nil
}

var (
	loginComment = regexp.MustCompile(`^(?://.*|(?s)/\*.*?(?:\*/|$))`)
	loginEscape  = regexp.MustCompile(`^(?s:[0-3][0-7]{2}|[0-7]{1,2}|.)`)
)

// unescapeLogin returns the character for the text after a backslash, as Java's StreamTokenizer does.
func unescapeLogin(escape string) string {
	if n, err := strconv.ParseUint(escape, 8, 8); err == nil {
		return string(rune(n))
	}
	if i := strings.IndexAny("abfnrtv", escape); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	return escape
}
