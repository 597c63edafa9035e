// Package usage counts what clients create on this node, such as groups and producer ids. It finds the program that
// creates too many, slows it, refuses it, and names it in 'chronik health'. Nothing is stored, and nothing runs in the
// background. Decision 53 has the reasons.
//
// # Programs
//
// A careless program often varies its client id, and runs on many hosts. A well-behaved one may have the same user and
// host. So a program is a user, the Pattern of its client ids, and the Pattern of the names that it creates.
//
// Random letters have no pattern, so each request looks like a new program. Therefore the first few requests of a
// program also count for wider ones: with any name, with any client id, and with both. A program with a pattern adds
// almost nothing to these, so its neighbours are not blamed.
//
// # Rules
//
//  1. A program beyond Kind.Burst is slowed to Kind.Rate. Before that, it has short pauses. Its hosts that have
//     created only a few are spared.
//  2. It floods if it keeps that rate for 40 seconds, and one of its hosts takes part all the time. In the restart of
//     a fleet, each host takes part only briefly. With one request a second, it only gets a note.
//  3. While half of a limit is used, a program is refused if it holds more than a sixteenth of the rest. So room stays
//     for others, even after a restart has erased the counts. Hosts are spared as in rule 1.
//  4. At the limit, all are refused.
//  5. A Tracker has at most maxPrograms programs with maxHosts hosts each. It forgets the smallest.
package usage
