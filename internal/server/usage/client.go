package usage

import (
	"net/netip"
	"strings"
)

// Client is the sender of a request.
type Client struct {
	User string // empty without a login
	Host netip.Addr
	ID   string
}

// maxText is the number of bytes of a client's text that count.
const maxText = 100

func cut(s string) string { return s[:min(len(s), maxText)] }

// Shortened returns a copy of the start of a client's text, to keep or to log.
func Shortened(s string) string { return strings.Clone(cut(s)) }

// Pattern replaces the numbers and UUIDs in a name with a star: "producer-17" gives "producer-*". It also replaces the
// end of a long name.
func Pattern(name string) string {
	out := make([]byte, 0, maxText+1)
	afterStar := -1 // the length of out, if only separators follow a star
	star := func() {
		if afterStar < 0 {
			out = append(out, '*')
			afterStar = len(out)
		}
		out = out[:afterStar]
	}
	for rest := cut(name); rest != ""; {
		n := strings.IndexFunc(rest, isSeparator)
		if n == 0 {
			out = append(out, rest[0])
			rest = rest[1:]
			continue
		}
		if n < 0 {
			n = len(rest)
		}
		fixed := fixedPart(rest[:n])
		if fixed != "" {
			out = append(out, fixed...)
			afterStar = -1
		}
		if len(fixed) < n {
			star()
		}
		rest = rest[n:]
	}
	if len(name) > maxText {
		star()
	}
	return string(out)
}

func isSeparator(c rune) bool { return strings.ContainsRune("-_.:/@#= ", c) }

// fixedPart returns the start of a word that is probably the same in all names of a program.
func fixedPart(word string) string {
	const digits = "0123456789"
	if len(word) >= 4 && strings.Trim(word, digits+"abcdefABCDEF") == "" {
		return ""
	}
	stem := strings.TrimRight(word, digits)
	if strings.ContainsAny(stem, digits) {
		return ""
	}
	return stem
}

// anything stands for all names. It differs from the pattern of a bare UUID, which is a program of its own.
const anything = "\x00"

// key names a program.
type key struct{ user, id, name string }

// width returns the number of its parts that stand for all names.
func (k key) width() (n int) {
	for _, part := range []string{k.id, k.name} {
		if part == anything {
			n++
		}
	}
	return n
}

// keysOf returns the programs to which a request may belong, the narrowest first.
func keysOf(c Client, name string) [4]key {
	user, id, name := cut(c.User), Pattern(c.ID), Pattern(name)
	return [4]key{{user, id, name}, {user, id, anything}, {user, anything, name}, {user, anything, anything}}
}
