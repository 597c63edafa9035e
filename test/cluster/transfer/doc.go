// Package snapshot measures the transfer of a snapshot between two processes over
// loopback, compares it with a bare copy of the same bytes in the same run, and limits its
// costs: bytes sent twice after kills, bytes sent that the receiver already had, memory.
//
//	make transfer
//
// moves 2 GiB and checks the ratios. 'go test' moves 96 MiB and checks only those that
// do not depend on time.
package transfer
