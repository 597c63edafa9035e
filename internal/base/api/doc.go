// Package api has the JSON types and the errors of the admin API. The packages that know a fact fill in its type,
// package adminapi declares the operation that answers with it, and the commands and the web console read it.
//
// The JSON names are released: a field keeps its name and its meaning.
//
// Users read the comments of types and fields: test/suites/reference puts them into docs/reference/openapi.yaml and into the
// types of the console. It replaces the Go name of a field by its JSON name.
package api
