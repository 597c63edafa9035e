package connect

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func writeFiles(t *testing.T, files map[string]string) {
	t.Helper()
	for path, text := range files {
		testkit.NoErr(t, os.MkdirAll(filepath.Dir(path), 0o700))
		testkit.NoErr(t, os.WriteFile(path, []byte(text), 0o600))
	}
}

func wantTarget(t *testing.T, line, want string, warns bool, masks ...testkit.Mask) {
	t.Run(line, func(t *testing.T) {
		got, warning := resolved(t, line)
		if got != want || (warning != "") != warns || strings.Contains(warning, "secret") {
			t.Errorf("got %s and %q, want %s", got, warning, want)
		}
		if warns {
			testkit.Golden(t, "", warning, masks...)
		}
	})
}

func TestUnreadInputIsNoSilentDefault(t *testing.T) {
	withProfiles(t, "")
	t.Setenv("CHRONIK_BOOTSTRAP", "127.0.0.1:1")
	const login = "sasl.username=ada\nsasl.password=secret\n"
	writeFiles(t, map[string]string{
		"spring":  "spring.kafka.bootstrap-servers=127.0.0.1:2",
		"typo":    "security.protocol=PLAINTEXT\nboostrap.server=127.0.0.1:2",
		"yaml":    "kafka:\n  client.id: a\n  brokers:\n    - 127.0.0.1:2",
		"json":    `{"bootstrap.servers": "127.0.0.1:2"}`,
		"shell":   "export KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:2",
		"csv":     "id,password\n1,secret",
		"empty":   "",
		"unset":   "bootstrap.servers=\nsecurity.protocol=PLAINTEXT",
		"tuning":  "acks=all",
		"login":   login + "security.protocol=SASL_PLAINTEXT",
		"unused":  login + "security.protocol=SSL",
		"twice":   login + "security.protocol=SASL_PLAINTEXT\nsasl.jaas.config=M required username=bob password=secret;",
		"no-tls":  "ssl.keystore.location=client.pem",
		"key":     "security.protocol=SSL\nssl.key.location=client.key",
		"prefix":  "bootstrap.servers=127.0.0.1:2\nproducer.security.protocol=SSL",
		"connect": "bootstrap.servers=127.0.0.1:2\nproducer.bootstrap.servers=127.0.0.1:3\ngroup.id=g",
	})

	for _, file := range []string{"spring", "typo", "yaml", "json", "shell", "csv", "unset"} {
		wantTarget(t, "--client "+file, "error", true)
	}
	for _, file := range []string{"empty", "tuning", "unused", "no-tls", "key"} {
		wantTarget(t, "--client "+file, "@:1", true)
	}
	wantTarget(t, "CHRONIK_BOOTSTRAP= CHRONIK_CLIENT=spring", "error", true)
	wantTarget(t, "CHRONIK_BOOTSTRAP=127.0.0.1:2 --client spring", "@:2", true)
	wantTarget(t, "--client spring -b 127.0.0.1:3", "@:3", true)
	wantTarget(t, "--client prefix", "@:2", true)
	wantTarget(t, "--client twice", "bob@:1", true)
	wantTarget(t, "CHRONIK_BOOTSTRAP_SERVER=127.0.0.1:2", "error", true)
	wantTarget(t, "CHRONIK_PROFIL=a", "error", true)
	wantTarget(t, "CHRONIK_PROFIL=a -b 127.0.0.1:3", "@:3", false)

	wantTarget(t, "--client login", "ada@:1", false)
	wantTarget(t, "--client empty -b 127.0.0.1:3", "@:3", false)
	wantTarget(t, "CHRONIK_BOOTSTRAP= --client connect", "@:2", false)
	wantTarget(t, "CHRONIK_BROKERS=127.0.0.1:1 CHRONIK_VERSION=1 CHRONIK_REGISTRY_LISTEN=:1", "@:1", false)
}

func TestProfileIsTheSameInEachDirectory(t *testing.T) {
	path := withProfiles(t, "[profiles.viewer]\nbootstrap = '127.0.0.1:1'\nclient = 'viewer/client'")
	writeFiles(t, map[string]string{
		"viewer/client": "security.protocol=SASL_PLAINTEXT\nsasl.password=secret\nsasl.username=${file:login:user}\n" +
			"config.providers=file\nconfig.providers.file.class=FileConfigProvider",
		"viewer/login": "user=viewer",
		"admin/login":  "user=admin",
	})

	t.Chdir("viewer")
	wantTarget(t, "--client client -b 127.0.0.1:1", "viewer@:1", false)
	t.Chdir("../admin")
	wantTarget(t, "--profile viewer", "viewer@:1", false)
	wantTarget(t, "--client ../viewer/client -b 127.0.0.1:1", "admin@:1", true)

	testkit.NoErr(t, os.Remove("../viewer/login"))
	wantTarget(t, "CHRONIK_PROFILE=viewer", "admin@:1", true, testkit.MaskValue(filepath.Dir(path), "<dir>"))
}
