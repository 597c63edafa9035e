// Package integration tests services of a node in whole clusters: the packages producerids and validation, and
// client/operate, coordinator/share and storage/repair.
//
// They share one package, because each test binary with a node takes seconds to link. The name of a file begins with
// the package that it tests:
//
//	go test -tags integration ./internal/server/integration
package integration
