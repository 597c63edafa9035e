// Package adminapi declares the operations of the admin API, and has a client for them. The node's parser, the
// client's requests, docs/reference/openapi.yaml and the types of the console follow from the declarations (ADR 51).
//
// The types of the answers are declared here, too, so that a client needs neither a Kafka client nor a part of the
// node. Packages operate and records fill them in. Only a type that a lower area fills in lies below, in package api or
// schema. test/suites/repo has the list of the packages that this one may import.
//
// An operation is the struct of its request. Its first field is an [Op] with the type of the answer and these tags:
//
//	route       GET or POST, and the path as http.ServeMux has it
//	needs       the [Permission]
//	audit       "none" for a POST that is no change, or that passes it on to a part with audit lines of its own.
//	            "summed" for a change that clients repeat all the time, and that gets one line a minute
//	majority    "optional" for a change that must work on an isolated node, with the ACLs that this node has
//	repeatable  the change does no harm if it is carried out twice, so a client may send it to another node
//	nodes       "true" for a change that a client with the certificate of a node may make without the permission
//
// Without the tags audit and majority, the node authorizes a POST request with current users and ACLs, and writes it to
// the audit log with its outcome. The log and /v1/permissions have the struct's name, so a released one never changes.
//
// The other fields are parameters, or embedded structs of parameters. They have these tags:
//
//	path, query  the name. An operation has a dry run if it has the parameter dry_run
//	body         the field is the io.Reader of the body
//	min, max     the range of a number. Without them it reaches from 0 to the end of its type
//	default      the value that the handler gets in place of none. One below min stands for "not set"
//	required     the error message for a missing value. If the tag is empty, the handler refuses the request
//	subpath      for dry_run: the dry run also has a route of its own, with this ending
//
// A parameter is a string, a bool, an integer, a pointer to one of these, or a list of strings. An empty value counts
// as none, except in a list or a *string. An empty dry_run is refused. A json.Number is a number that the handler
// checks itself.
//
// An operation with a dry run and without a body can be bound to its preview. preview.go has the rule for its answer.
//
// Users read the comments of the operations and of their fields. The first sentence is the summary.
package adminapi
