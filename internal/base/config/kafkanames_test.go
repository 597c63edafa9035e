package config

import (
	"strings"
	"testing"
)

func TestNamesOfKafkaLeadToOurs(t *testing.T) {
	for name, ours := range kafkaNames {
		err := new(loader).flags(map[string]string{name: "1"})
		if find(ours) == nil || err == nil || !strings.Contains(err.Error(), ours) {
			t.Errorf("%s: want an error that names the setting %s, got %v", name, ours, err)
		}
	}
}
