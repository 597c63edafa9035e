// Package search looks into single records. A Filter checks whether a record meets the conditions of a user, and a
// Table takes columns from it. Both see a key or value with a schema as its JSON, which a Decoder makes.
//
// The package reads no topic. Package records does that.
package search
