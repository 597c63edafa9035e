package acl

import (
	"fmt"
	"slices"
	"strings"
)

// operations are the operations that exist for each type of resource.
var operations = map[Resource][]Operation{
	Topic:           {Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs},
	Group:           {Read, Delete, Describe, DescribeConfigs, AlterConfigs},
	Cluster:         {Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite},
	TransactionalID: {Write, Describe},
}

// Operations returns the operations that exist for a type of resource, without All. The caller must not modify them.
func Operations(r Resource) []Operation { return operations[r] }

// The names are those of Kafka's tools.
var (
	operationNames = map[Operation]string{
		AnyOperation:    "Any",
		All:             "All",
		Read:            "Read",
		Write:           "Write",
		Create:          "Create",
		Delete:          "Delete",
		Alter:           "Alter",
		Describe:        "Describe",
		ClusterAction:   "ClusterAction",
		DescribeConfigs: "DescribeConfigs",
		AlterConfigs:    "AlterConfigs",
		IdempotentWrite: "IdempotentWrite",
	}
	resourceNames = map[Resource]string{
		AnyResource: "Any", Topic: "Topic", Group: "Group", Cluster: "Cluster", TransactionalID: "TransactionalId",
	}
	patternNames    = map[Pattern]string{AnyPattern: "Any", Match: "Match", Literal: "Literal", Prefixed: "Prefixed"}
	permissionNames = map[Permission]string{AnyPermission: "Any", Deny: "Deny", Allow: "Allow"}
)

func (o Operation) String() string  { return nameOf(operationNames, o) }
func (r Resource) String() string   { return nameOf(resourceNames, r) }
func (p Pattern) String() string    { return nameOf(patternNames, p) }
func (p Permission) String() string { return nameOf(permissionNames, p) }

func nameOf[T ~int8](names map[T]string, n T) string {
	if name := names[n]; name != "" {
		return name
	}
	return fmt.Sprintf("unknown (%d)", int8(n))
}

// String describes an ACL in one line, such as "Allow User:billing Read Topic orders".
func (a *ACL) String() string {
	text := fmt.Sprintf("%v %s %v %v %s", a.Permission, a.Principal, a.Operation, a.Resource, a.Name)
	if a.Pattern == Prefixed {
		text += " (prefix)"
	}
	if a.Host != Wildcard {
		text += " from " + a.Host
	}
	return text
}

// OperationNamed returns the operation of that name. Case, '-' and '_' do not matter.
func OperationNamed(name string) (Operation, error) {
	plain := strings.NewReplacer("-", "", "_", "").Replace(strings.TrimSpace(name))
	for op, known := range operationNames {
		if op != AnyOperation && strings.EqualFold(known, plain) {
			return op, nil
		}
	}
	var all []string
	for op, known := range operationNames {
		if op != AnyOperation {
			all = append(all, known)
		}
	}
	slices.Sort(all)
	return 0, fmt.Errorf("unknown operation %q: want %s", name, strings.Join(all, ", "))
}
