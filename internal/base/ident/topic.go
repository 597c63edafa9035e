package ident

import (
	"encoding/base64"
	"strings"
)

// TopicRef returns the name or the id of a topic in the form in which it is compared. Lists of topics print an id in
// standard base64 with padding, and Kafka's tools and the backups in URL-safe base64 without. The result has the second
// form. No name of a topic has the = of the padding, so a name stays as it is.
func TopicRef(nameOrID string) string {
	const idBytes = 16
	if !strings.HasSuffix(nameOrID, "==") {
		return nameOrID
	}
	for _, encoding := range []*base64.Encoding{base64.StdEncoding, base64.URLEncoding} {
		if id, err := encoding.DecodeString(nameOrID); err == nil && len(id) == idBytes {
			return base64.RawURLEncoding.EncodeToString(id)
		}
	}
	return nameOrID
}
