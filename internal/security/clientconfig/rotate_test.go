package clientconfig

import (
	"testing"

	"chronik/internal/base/testkit"
)

func TestWithPassword(t *testing.T) {
	const head = "security.protocol=SASL_PLAINTEXT\n# a comment\n"
	jaas := func(password string) string {
		return `sasl.jaas.config=M required username="ada" password="` + password + `";`
	}
	for _, c := range []struct{ text, password, want string }{
		{jaas("first") + "\nbasic.auth.user.info=ada:first", "next", jaas("next") + "\nbasic.auth.user.info=ada:next"},
		{jaas("ada"), "next", jaas("next")},
		{jaas("first") + "\nclient.id=first", "next", jaas("next") + "\nclient.id=first"},
		{jaas(`a\\"b`), `ü\`, jaas(`\u00fc\\\\`)},
		{"sasl.username=ada\nsasl.password=ada", `a"\`, "sasl.username=ada\nsasl.password=a\"\\"},
		{jaas("${env:SECRET}") + "\nconfig.providers=env\nconfig.providers.env.class=EnvVarConfigProvider", "next", ""},
	} {
		t.Setenv("SECRET", "first")
		got, ok := testkit.Must(readData("client", []byte(head+c.text), false)).WithPassword(c.password)
		if ok != (c.want != "") || (ok && string(got) != head+c.want) {
			t.Errorf("%s: got %v and\n%s", c.text, ok, got)
		}
	}
}
