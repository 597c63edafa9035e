// Package operator tests the procedures of the manual together, and while other things go wrong. The storms
// (test/suites/chaos) run it with real processes and commands. The simulation (test/tools/sim) runs it with the functions behind
// these commands.
//
// # The application
//
// It runs all the time (application.go), and is restarted only where the manual asks for that.
//
//	producer ──▶ orders ──▶ pipeline with transactions ──▶ invoices
//	producer ──▶ jobs ──▶ worker of a share group ──▶ a run in the ledger
//	              ▲          │ rejects every third job, until it is sent back
//	              └─ retry ─ dlq.jobs
//	producer ──▶ reminders ──▶ worker of a share group with pauses, delays and order by key
//
// # The operator
//
// A Round is one procedure (procedures.go) and one or two faults that happen meanwhile (faults.go). The operator
// repeats each command that fails. The faults leave a good copy of each batch, so each command must succeed in the end.
//
// # The judge
//
// After each round, the pipeline must catch up. The judge (judge.go) then compares the topics with the application's
// ledger. It knows nothing about nodes, backups or faults.
//
//   - An acknowledged input is in its topic once. It may be missing only if a command has named its loss.
//   - Each order has exactly one invoice. A restore or recovery may repeat the work after the date of its offsets,
//     once. It may skip that work only if the command names the group and its output.
//   - No dead-letter record is sent back twice, and no job of an aborted transaction is sent back.
//   - At the end, each job has run, unless a command has named the group of the queue in the same way.
//   - No reminder comes early, without its pause or out of order (package waiting). At the end, each one is done.
package operator
