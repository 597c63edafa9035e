//go:build long

package schemas

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// A program runs the serializers of one library, and has no opinion on their results. It reads each command as one line
// of JSON, and prints the answer as one line. It uses a new client for each command, so that no cache hides a request.
type program func(command) answer

// A command with Bytes reads them. One without registers both schemas and writes Value.
type command struct {
	URLs       []string `json:"urls"` // a library that takes only one URL uses the last
	Topic      string   `json:"topic"`
	Format     string   `json:"format"`
	Text       string   `json:"text"`
	ImportName string   `json:"importName"` // also its subject
	ImportText string   `json:"importText"`
	// Descriptors is the FileDescriptorSet of both texts. It replaces the code that protoc generates.
	Descriptors []byte         `json:"descriptors,omitempty"`
	Value       map[string]any `json:"value,omitempty"`
	Bytes       []byte         `json:"bytes,omitempty"`
}

type answer struct {
	Bytes  []byte
	Value  map[string]any
	Error  string
	Status int // of the registry's refusal
}

// The libraries. run.sh installs all but franz-go, with "schemas-" before these names.
const (
	python      = "python"
	kafkaJS     = "kafkajs"
	java        = "java"
	confluentGo = "go"
	franz       = "franz-go"
)

func startProgram(t *testing.T, library string) program {
	t.Helper()
	switch library {
	case python:
		return external(t, "../.venv-schemas/bin/python", "python/client.py")
	case kafkaJS:
		return external(t, "node", "kafkajs/client.js")
	case java:
		jars, err := os.ReadFile("java/target/classpath")
		testkit.NoErr(t, err)
		return external(t, "java", "-XX:TieredStopAtLevel=1", "-cp", "java/target/classes:"+string(jars), "Client")
	case confluentGo:
		return external(t, "confluent-go/client")
	case franz:
		return franzProgram(t)
	}
	t.Fatalf("no library %q", library)
	return nil
}

// external starts a process, which ends with the test.
func external(t *testing.T, argv ...string) program {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	commands := json.NewEncoder(testkit.Must(cmd.StdinPipe()))
	answers := json.NewDecoder(testkit.Must(cmd.StdoutPipe()))
	var messages strings.Builder
	cmd.Stderr = &messages
	testkit.NoErr(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the context has killed it
		if t.Failed() && messages.Len() > 0 {
			t.Logf("%s printed:\n%s", argv[0], &messages)
		}
	})
	return func(c command) (a answer) {
		err := commands.Encode(c)
		if err == nil {
			err = answers.Decode(&a)
		}
		if err != nil {
			a.Error = fmt.Sprintf("%s does not answer: %v", argv[0], err)
		}
		return a
	}
}
