// Package restore tests, in virtual time, how a cluster comes back from the object store: as it was at a restore point,
// and with its remote segments.
package restore
