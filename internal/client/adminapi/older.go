package adminapi

import (
	"net/http"
	"strings"
)

// OlderErrorHeader has the code NoObjectStore, and never another one: the commands up to release 0.6.1 take a 404
// without this header for NotFound.
const OlderErrorHeader = "Chronik-Error"

// codeOfOlderNode returns the code for an error of a node of release 0.4 to 0.6.1, which sends none. This is the only
// place that decides by the text of an answer. The texts are those of these releases, so they never change.
func codeOfOlderNode(resp *http.Response, text string) Code {
	corrupt := strings.Contains(text, "corrupt segment") || strings.Contains(text, "unreadable segment")
	remote := strings.Contains(text, "the records cannot be read from the object store")
	switch {
	case Code(resp.Header.Get(OlderErrorHeader)) == NoObjectStore:
		return NoObjectStore
	case text == "404 page not found":
		return UnknownRoute
	case resp.StatusCode == http.StatusInternalServerError && corrupt && !remote:
		return CorruptReplica
	}
	return GeneralCode(resp.StatusCode)
}
