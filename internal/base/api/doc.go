// Package api has the JSON types and the errors of the admin API. The packages that know a fact fill in its type,
// package admin serves it over HTTP, and the commands and the web console read it.
//
// The JSON names are released: a field keeps its name and its meaning.
package api
