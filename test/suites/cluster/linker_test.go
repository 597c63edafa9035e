package cluster

import (
	"bytes"
	"os"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestUnusedMethodsAreNotLinked fails if code can call methods by their names, as text/template does. The linker then
// keeps all exported methods, and the program grows by megabytes.
func TestUnusedMethodsAreNotLinked(t *testing.T) {
	program := testkit.Must(os.ReadFile(harness.Binary(t)))
	if !bytes.Contains(program, []byte("cobra.(*Command).ExecuteC")) {
		t.Fatal("the program does not have the names of its functions")
	}
	if bytes.Contains(program, []byte("cobra.(*Command).DebugFlags")) {
		t.Error("the program has a method that it never calls: 'go build -ldflags=-dumpdep' shows the cause")
	}
}
