// Package restore tests, in virtual time, how a cluster comes back from the object store: as it was at a moment, and
// with its cold segments.
package restore
