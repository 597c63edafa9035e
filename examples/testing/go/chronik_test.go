package shop

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"testing"
)

type cluster struct{ Bootstrap, Control string }

// startChronik starts a cluster, which is removed at the end of the test.
func startChronik(t *testing.T) (c cluster) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "chronik", "dev", "--base-port", "0", "--json")
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	if err := json.NewDecoder(out).Decode(&c); err != nil {
		t.Fatal("Chronik has not started:", err)
	}
	return c
}

// fault returns when a fault such as "kill?node=2" is in effect.
func (c cluster) fault(t *testing.T, fault string) {
	t.Helper()
	response, err := http.Post(c.Control+"/"+fault, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode >= 400 {
		text, _ := io.ReadAll(response.Body)
		t.Fatalf("%s: %s", fault, text)
	}
}
