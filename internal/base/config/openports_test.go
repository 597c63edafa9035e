package config

import (
	"strings"
	"testing"
)

func TestNoPortIsOpenByDefault(t *testing.T) {
	const (
		closed  = " raft.tls=required admin.security=users"
		further = "kafka.listeners=apps=sasl_ssl://10.0.0.1:9094"
	)
	for settings, want := range map[string]string{
		"":                                  "",
		"kafka.security=ssl":                "",
		"kafka.security=plaintext+sasl_ssl": "",
		"kafka.security=sasl_ssl" + closed:  "",
		"kafka.security=sasl_ssl raft.tls=off admin.security=open": "",
		further: "",
		further + " kafka.listen=10.0.0.1:9092 kafka.security=plaintext": "",

		"kafka.security=sasl_ssl":                       "raft.tls, admin.security",
		"kafka.security=sasl_plaintext":                 "raft.tls, admin.security",
		"kafka.security=ssl kafka.client_cert=required": "raft.tls, admin.security",
		"kafka.security=sasl_ssl raft.tls=required":     "admin.security",
		"kafka.security=sasl_ssl admin.security=users":  "raft.tls",
		closed:              "kafka.security",
		"raft.tls=required": "kafka.security",
		"raft.tls=required kafka.security=plaintext":                             "",
		further + " kafka.listen=10.0.0.1:9092 raft.listen=10.0.0.1:9192":        "kafka.security, raft.tls",
		"kafka.security=sasl_ssl kafka.listeners=a=plaintext://127.0.0.1:1":      "raft.tls, admin.security",
		"kafka.security=sasl_ssl kafka.listeners=a=ssl://10.0.0.1:9094" + closed: "kafka.client_cert",
	} {
		flags := map[string]string{"tls.cert": "a", "tls.key": "b", "tls.ca": "c"}
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			flags[name] = value
		}
		_, err := load(t, "", nil, flags)
		if (err == nil) != (want == "") || (err != nil && !strings.HasSuffix(err.Error(), "settings: "+want)) {
			t.Errorf("%s: %v, want the settings %q", settings, err, want)
		}
	}
}

// A value counts as chosen whichever source has it.
func TestOpenPortsByChoice(t *testing.T) {
	env := []string{"CHRONIK_KAFKA_SECURITY=sasl_plaintext", "CHRONIK_ADMIN_SECURITY=open"}
	if _, err := load(t, "raft.tls = 'off'", env, nil); err != nil {
		t.Error(err)
	}
}
