package stores

import (
	"net/url"
	"os"
	"strings"

	"chronik/internal/base/hint"
)

// Warnings names the environment variables that the vendor's own tools would obey, and that have no effect on the store
// at this URL. They are not errors, because they may be meant for other programs. Nor may they move the store: a node
// that has them set already would lose sight of its data.
func Warnings(storeURL string) (all []*hint.Error) {
	u, err := url.Parse(storeURL)
	if err != nil {
		return nil
	}
	isSet := func(variable string) bool { return os.Getenv(variable) != "" }
	warn := func(applies bool, variable, advice string) {
		if applies && isSet(variable) {
			all = append(all, &hint.Error{Msg: variable + " has no effect on the object store", Hint: advice})
		}
	}
	warnOfBundle := func(variable string) {
		_, err := systemRootsWith(os.Getenv(variable))
		warn(err != nil, variable, "name a readable file with certificates in PEM format")
	}

	switch q := u.Query(); strings.ToLower(u.Scheme) {
	case "s3":
		for _, variable := range []string{"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"} {
			warn(!q.Has("endpoint"), variable, "add the parameter endpoint to the store's URL")
		}
		warn(!q.Has("region") && !isSet("AWS_REGION"), "AWS_DEFAULT_REGION",
			"add the parameter region to the store's URL, or set AWS_REGION")
		warn(!isSet("AWS_SECRET_ACCESS_KEY"), "AWS_ACCESS_KEY_ID", "set AWS_SECRET_ACCESS_KEY, too")
		warn(!isSet("AWS_ACCESS_KEY_ID"), "AWS_SECRET_ACCESS_KEY", "set AWS_ACCESS_KEY_ID, too")
		warnOfBundle(s3Bundle)
	case "azure":
		warn(true, "AZURE_CLIENT_CERTIFICATE_PATH", "a service principal needs "+secretSource)
		warnOfBundle(azureBundle)
	}
	return all
}

// ignoredText returns the Warnings as the beginning of an error's text.
func ignoredText(storeURL string) (text string) {
	for _, w := range Warnings(storeURL) {
		text += w.Msg + " (" + w.Hint + "): "
	}
	return text
}
