// Package integration tests the packages backup, catalog, clone and tiering in whole clusters.
//
// They share one package, because each test binary with a node takes seconds to link. The name of a file begins with
// the package that it tests:
//
//	go test -tags integration ./internal/objstore/integration
package integration
