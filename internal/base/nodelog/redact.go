package nodelog

import (
	"bytes"
	"regexp"
)

// Hidden stands in the place of each removed part.
const Hidden = "(hidden)"

var (
	// A URL ends at a blank or a quote. In JSON, its & is written as \u0026.
	urlRest   = regexp.MustCompile(`://(?:[^\s"\\]|\\u[0-9a-f]{4})+`)
	login     = regexp.MustCompile(`://[^?#]*@`)
	separator = regexp.MustCompile(`[&#]|\\u0026`)
	// harmless matches the parameters of object stores and listeners that name a place.
	harmless = regexp.MustCompile(`^(endpoint|region|style|advertised)=([\w.:/\[\]-]|%3A|%2F)*[,;)]?$`)
	// quoted also matches a text that was cut before its second quote.
	quoted = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"?`)
)

// RedactURLs hides the logins in the URLs of a text, and all parameters but a few known ones. JSON stays valid.
func RedactURLs(text []byte) []byte {
	return urlRest.ReplaceAllFunc(text, func(url []byte) []byte {
		url = login.ReplaceAllLiteral(url, []byte("://"+Hidden+"@"))
		at := bytes.IndexAny(url, "?#")
		if at < 0 {
			return url
		}
		var kept [][]byte
		for _, parameter := range separator.Split(string(url[at+1:]), -1) {
			if !harmless.MatchString(parameter) {
				parameter = Hidden
			}
			kept = append(kept, []byte(parameter))
		}
		return append(url[:at+1], bytes.Join(kept, []byte("&"))...)
	})
}

// RedactSentence is URLs for an error or a message. It also hides all text in double quotes, because that is how errors cite
// their input.
func RedactSentence(text string) string {
	return string(RedactURLs(quoted.ReplaceAllLiteral([]byte(text), []byte(Hidden))))
}
