package jsontree

import (
	"strconv"
	"strings"
)

// Decimal returns a number as digits times a power of ten. The digits neither begin nor end with a zero.
func Decimal(text string) (digits string, power int64) {
	text, exponent, _ := strings.Cut(strings.ToLower(text), "e")
	power, _ = strconv.ParseInt(exponent, 10, 62) // An exponent that is too large becomes the largest one.
	unsigned := strings.TrimPrefix(text, "-")
	whole, fraction, _ := strings.Cut(unsigned, ".")
	all := strings.TrimLeft(whole+fraction, "0")
	digits = strings.TrimRight(all, "0")
	if digits == "" {
		return "0", 0
	}
	return text[:len(text)-len(unsigned)] + digits, power + int64(len(all)-len(digits)-len(fraction))
}

// CanonicalNumber gives equal numbers the same spelling: 10, 10.0 and 1e1 become 10.
func CanonicalNumber(text string) string {
	const plain = 20
	digits, power := Decimal(text)
	if power >= 0 && power <= plain {
		return digits + strings.Repeat("0", int(power))
	}
	if power > 0 || power < -plain {
		return digits + "e" + strconv.FormatInt(power, 10)
	}
	unsigned := strings.TrimPrefix(digits, "-")
	return digits[:len(digits)-len(unsigned)] + WithPoint(unsigned, int(-power))
}

// WithPoint puts a point before the last digits.
func WithPoint(digits string, last int) string {
	digits = strings.Repeat("0", max(0, last+1-len(digits))) + digits
	return digits[:len(digits)-last] + "." + digits[len(digits)-last:]
}

// RoundedField returns the path of a number that has lost digits on its way from before to after. Programs such as jq
// do that, because they read each number as a float64.
func RoundedField(before, after []byte) (path string, found bool) {
	x, err := ParseInput(before)
	if err != nil {
		return "", false
	}
	y, err := ParseInput(after)
	if err != nil {
		return "", false
	}
	exact, rounded := map[string]bool{}, map[string]bool{}
	x.eachNumber(nil, func(text string, _ *Path) {
		exact[CanonicalNumber(text)] = true
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			rounded[CanonicalNumber(strconv.FormatFloat(f, 'e', -1, 64))] = true
			rounded[CanonicalNumber(strconv.FormatFloat(f, 'e', 16, 64))] = true
		}
	})
	y.eachNumber(nil, func(text string, at *Path) {
		text = CanonicalNumber(text)
		if !found && rounded[text] && !exact[text] {
			path, found = strings.TrimPrefix(at.String(), "."), true
		}
	})
	return path, found
}

func (v *Value) eachNumber(at *Path, visit func(text string, at *Path)) {
	if v.Is(Number) {
		visit(v.Text, at)
	}
	for i, item := range v.Items {
		item.eachNumber(v.PathOf(i, at), visit)
	}
}
