// Package assign computes which member of a group shall have which partitions. The functions are pure: equal arguments
// give equal results, and the arguments are not changed.
//
//	Uniform  consumer groups  one member for each partition; the best balance, and then the fewest moves
//	Range    consumer groups  one member for each partition; neighbouring partitions, the same numbers of each topic
//	Share    share groups     one or more members for each partition; balanced, and few moves
//
// Each returns a sorted list for each member, in the order of the members. A topic without subscribers is left out.
//
// # Pools
//
// Topics with the same subscribers form a pool. The partitions of a pool are interchangeable, so Uniform and Share
// first decide how many of them each member gets, and then which. If all members have the same subscription, there is
// one pool, however many topics it has.
//
// # Not here
//
// Names of topics and members, epochs, and the steps from one assignment to the next (package nextgen).
package assign
