package sasl

// maxProfileBytes bounds each text of a Profile. A longer one is left out.
const maxProfileBytes = 255

// Profile helps an operator to recognize a user whose principal is an opaque id. Users can often change these texts at
// the provider, so they decide no access.
type Profile struct{ Login, Email string }

func profileIn(claims map[string]any) Profile {
	first := func(names ...string) string {
		for _, name := range names {
			if text, _ := claims[name].(string); text != "" && len(text) <= maxProfileBytes {
				return text
			}
		}
		return ""
	}
	return Profile{Login: first("preferred_username", "cognito:username", "name"), Email: first("email")}
}
