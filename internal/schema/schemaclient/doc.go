// Package schemaclient is a client of a schema registry with Confluent's HTTP API: Chronik's own, or any other.
//
//   - client.go sends a request to the first server that answers, and api.go has one method for each request.
//   - decoder.go turns keys and values into JSON. It gets its schemas from a Finder, so it also works inside a node.
//   - contents.go reads a whole registry. compare.go and import.go work with the result.
//
// No message contains a password: ParseURLs takes logins out of URLs, and never repeats a URL that it cannot read.
package schemaclient
