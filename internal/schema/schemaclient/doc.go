// Package schemaclient is a client of a schema registry with Confluent's HTTP API: Chronik's own, or any other.
//
//   - client.go sends a request to the first server that answers, and api.go has one method for each request.
//   - decoder.go turns keys and values into JSON. It gets its schemas from a Finder, so it also works inside a node.
//   - contents.go reads a whole registry. compare.go and import.go work with the result.
//
// Requests go through Do of franz-go's package sr. Its typed methods do not fit an import, which must lose nothing:
// they drop encodingRules and settings such as compatibilityPolicy, and refuse the mode READONLY_OVERRIDE and the
// subject "..". Its list of URLs does not fit either. It stops at a server that answers 500, and repeats deletions.
//
// No message contains a password: ParseURLs takes logins out of URLs, and never repeats a URL that it cannot read.
package schemaclient
