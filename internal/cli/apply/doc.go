// Package apply has the commands apply and export, and the file that they share.
//
// yaml.go and file*.go read a text into a File. plan*.go compare it with the cluster, which checks the changes. run.go
// prints and makes them. export.go writes the text of a cluster.
//
// # Invariants
//
//  1. Nothing changes before all changes are planned, and the cluster has checked those that it can check.
//  2. Without --prune, no topic, setting, ACL or quota is removed. Internal topics and schemas never are.
//  3. A plan comes only from the file and the present state. So the same command continues after a failure.
//  4. Each change is reported as done, failed, unknown or not done. The first failure ends the run.
//  5. Between two steps, no topic has a shorter retention than it has both before and after the run.
//  6. A plan and an export have all changes that the cluster had made when the command began.
//
// # Order
//
// Settings come first, then new topics and partitions, groups, schemas and sample records. Topics are deleted after
// that. Quotas and ACLs are last, because they could hinder the other steps. ACLs are added before others are removed.
package apply
