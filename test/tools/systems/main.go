// Command systems type-checks and vets packages for the system that GOOS and GOARCH name. 'make systems' runs it.
//
// It has the checks of 'go vet', which first compiles all imported packages. For another system, that takes minutes.
// This command reads their sources instead. It is a module of its own, so that Chronik does not depend on its imports.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
