// Package repairstate is the state machine of a replica's repair. It has no goroutine, clock or I/O. Its owner calls a
// method for each event, then Step, and carries out the actions. Each job that an action begins ends with an event.
//
//	          report               a failure that a                another replica
//	Intact ───────────▶ Corrupt ─── new replica would ──▶ Failed ───── leads ──────▶ Replacing
//	   ▲                 │   ▲      not have               │
//	   └─── nothing ─────┘   └────── a later attempt ──────┘           any state ──▶ Halted
//	        is left
//
// A report concerns the log or the files. It does not say where the corruption is, so one of a known batch looks like
// one of a second batch. Only a search, which reads the whole part, answers it. A search of the files can take hours.
// So while its findings wait for a copy, most attempts only retry these.
//
// # Invariants
//
//	I1  A replica is Intact only if, for each part, a search began after the last report, and all that it found is
//	    repaired. A peer's suspicion of corrupt files is a report, and so is a snapshot that may have reused them.
//	I2  Unless the files are intact, the mark is stored, is about to be, or was refused by the disk. A start reports
//	    files that have it. So I1 holds across a restart, except for a crash before the write of the mark has ended.
//	    The log needs no mark, because each later read of a lost entry reports it again.
//	I3  No attempt begins while the mark is written or removed. At most one job of each kind runs.
//	I4  A suspicion is followed by a check or a search that begins after it, unless the replica is being replaced.
//	I5  A repair asks for a replacement only while another replica leads or none can be heard, and never for the mere
//	    lack of a copy (correctness rule 35). Replacing and Halted last until the process ends.
//	I6  If reports end and copies exist, the replica becomes Intact and loses its mark, unless it is being replaced.
//	    If reports go on although searches find nothing, the repair fails.
//
// The tests check them in all orders of the events.
package repairstate
