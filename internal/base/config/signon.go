package config

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
)

// PublicURL returns admin.url in the form in which browsers show it, and without a slash at its end. It is empty if the
// setting is.
func (c *Config) PublicURL() url.URL {
	u, err := url.Parse(c.Admin.URL)
	if err != nil { // Load has refused it
		return url.URL{}
	}
	usualPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return url.URL{
		Scheme: u.Scheme, Host: strings.ToLower(strings.TrimSuffix(u.Host, usualPort)),
		Path: strings.TrimSuffix(u.Path, "/"),
	}
}

// plainPath matches the paths that need no escapes, and that no browser or proxy rewrites.
var plainPath = regexp.MustCompile(`^(/[\w~-][\w.~-]*)*/?$`)

// adminURL checks admin.url. Its errors do not contain the text, because it may contain a password.
func adminURL(text string) error {
	if text == "" {
		return nil
	}
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Hostname() == "" || (u.Scheme != "https" && u.Scheme != "http"):
		return errors.New("want a URL that begins with https:// or http://")
	case u.User != nil || strings.ContainsAny(text, "?#"):
		return errors.New("want a URL without a user, a query or a fragment")
	case !plainPath.MatchString(u.EscapedPath()):
		return errors.New("want a path of letters, digits and the characters - . _ ~")
	}
	first, _, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	if slices.Contains([]string{"console", "v1", "debug"}, first) {
		return fmt.Errorf("the path begins with /%s, which the admin address has itself; want the part before it",
			first)
	}
	return nil
}

// checkSingleSignOn finds settings with which nobody could sign in through the provider.
func (c *Config) checkSingleSignOn() error {
	o := c.OAuth.ForConsole()
	if o.ClientID == "" {
		for _, name := range []string{
			"oauth.client_secret_file", "oauth.console_issuer", "oauth.console_principal", "oauth.console_groups",
		} {
			if find(name).text(c) != "" {
				return c.errorf("set it to the id of the console at the provider",
					"%s is set, but oauth.client_id is empty", c.at(name))
			}
		}
		return nil
	}

	on := c.at("oauth.client_id") + " turns single sign-on on"
	issuer, err := url.Parse(o.Issuer)
	switch {
	case err != nil || issuer.Scheme != "https" || issuer.Host == "" || issuer.User != nil || issuer.RawQuery != "":
		return c.errorf("set it to the issuer in the provider's /.well-known/openid-configuration",
			"%s, but %s is no https URL", on, o.ConsoleIssuerSetting())
	case c.Admin.Security != "users":
		return c.errorf("set it to users", "%s, but admin.security is %s", on, c.Admin.Security)
	case c.PublicURL().Scheme != "https":
		return c.errorf("set it to the URL at which browsers reach the admin address",
			"%s, but admin.url is no https URL", on)
	case !slices.Contains(o.Scopes, "openid"):
		return c.errorf("add it, and separate the scopes with commas", "%s lacks the scope openid",
			c.at("oauth.scopes"))
	}
	return nil
}

// checkOAuthFiles finds files that do not exist. Its errors do not contain their names, which may be the secret itself.
func (c *Config) checkOAuthFiles() error {
	for _, name := range []string{"oauth.client_secret_file", "oauth.ca"} {
		if file := find(name).text(c); file != "" {
			if _, err := os.Stat(file); err != nil {
				return c.errorf("give the name of a file, not its content", "%s: %v", c.at(name), errors.Unwrap(err))
			}
		}
	}
	return nil
}
