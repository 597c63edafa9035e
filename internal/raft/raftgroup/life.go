package raftgroup

import (
	"errors"
	"fmt"
	"os"
	"path"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/raftwire"
)

// fail ends the replica's state machine or, if its log is corrupt, the replica.
func (r *raftSide) fail(f *failure) {
	if f.log {
		r.notifyCorruption(CorruptLog, f.err)
		r.quarantine(f.err)
	} else {
		r.halt(f.err)
	}
}

// quarantine ends the replica's part in its group permanently: it never votes, ticks or answers again under this id.
func (r *raftSide) quarantine(err error) {
	if r.ended() {
		return
	}
	r.log.Error("quarantined replica", "err", err)
	halted := r.state == StateHalted
	r.close(StateQuarantined, err, fmt.Errorf("%w: %w", ErrQuarantined, err))
	if !halted { // else it was reported then
		r.h.opt.Events.Quarantined(r.spec.Group, r.spec.Replica, err)
	}
	r.askForReplacement(err)
}

// quarantineMark is the file in a replica's directory that keeps it from taking part again. Its text is the reason.
const quarantineMark = "quarantined"

// quarantinePermanently is for a replica that has lost durable state on which the group relies: it must not vote
// after a restart either. The mark is written in the background. After a crash before it is durable, the next start
// finds the same corruption.
func (r *raftSide) quarantinePermanently(err error) {
	if r.ended() {
		return
	}
	r.notifyCorruption(CorruptLog, err)
	r.quarantine(err)
	r.tasks.Go(func() {
		r.dir.Exclusively(func() {
			name := path.Join(r.dir.Path(), quarantineMark)
			werr := r.dir.Anchor()
			if werr == nil {
				werr = vfs.WriteFileSync(r.h.opt.FS, name, []byte(err.Error()))
			}
			if werr != nil {
				r.log.Error("quarantine not written", "err", werr)
			}
		})
	})
}

// readMark fails if the replica was quarantined permanently.
func (r *Replica) readMark() error {
	reason, err := vfs.ReadFile(r.h.opt.FS, path.Join(r.dir.Path(), quarantineMark), maxMarkBytes)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("%w: quarantined before: %s", ErrCorrupt, reason)
}

const maxMarkBytes = 64 << 10

// close ends the replica: it accepts nothing any more, and its state machine is closed.
func (r *raftSide) close(st State, reason, err error) {
	r.state, r.reason = st, reason
	r.toRaft.close(err)
	r.activity.Close()
	r.toRaft.ticker.Stop()
	r.releaseSlot()
	r.resign()
	r.lead, r.role = raft.None, raft.StateFollower
	r.closeState(err)
	r.publishStatus()
}

// closeState ends the leadership and everything that waits for the state machine, and closes it.
func (r *raftSide) closeState(err error) {
	r.dying.Store(true)
	r.serving.Store(false)
	r.announceLeader()
	r.stateless = true

	r.proposals.Fail(0, err)
	r.handover.refuseHeld(err)
	r.reads.Fail(err)

	r.installer.Close()
	r.offers.Close()
	r.files.cancel()
	r.stopBackfill(ErrStopped)
	if cancel := r.repairJobs.cancel; cancel != nil {
		cancel()
	}

	r.toApply.resume()
	r.onApplyWorker((*applySide).closeStateMachine)
}

// shutdown closes the replica; done is closed when its files are. It may be called more than once, from any goroutine.
func (r *Replica) shutdown(err error) {
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		if r.state == StateStopped {
			return
		}
		if r.state == StateQuarantined {
			r.state = StateStopped
			r.publishStatus()
		} else {
			r.close(StateStopped, err, err)
		}
		r.onApplyWorker((*applySide).finish)
	})
}

// closeStateMachine runs on the apply worker, after everything that was queued.
// If a checkpoint is being written, it runs after that.
func (a *applySide) closeStateMachine() {
	if a.ckpt.busy {
		a.ckpt.after = append(a.ckpt.after, a.closeStateMachine)
		return
	}
	a.ckpt.fail(ErrStopped)
	if a.open {
		a.open = false
		if err := a.sm.Close(); err != nil {
			a.log.Warn("closed state machine", "err", err)
		}
	}
}

// finish is the last step of a replica's life.
func (a *applySide) finish() {
	if a.ckpt.busy {
		a.ckpt.after = append(a.ckpt.after, a.finish)
		return
	}
	a.proposals.Fail(0, ErrStopped)
	go func() {
		a.tasks.Wait()
		close(a.done) // Host.Stop and Remove wait for it
	}()
}

// halt closes the replica's state machine, whose files can no longer be written, synced or read, but not its log: the
// replica goes on storing entries, acknowledging them and voting, because without it the group may lack the majority
// to replace it. It never stands for election and applies nothing, so the configuration it knows may be an old one:
// that matters only in its own elections. After a restart it is a replica like others: the log restores the missing
// part of the files. A sole voter has no other to vote for, so it is quarantined.
func (r *raftSide) halt(err error) {
	if r.ended() || r.state == StateHalted {
		return
	}
	r.notifyCorruption(CorruptFiles, err)
	if r.isSoleVoter() {
		r.quarantine(err)
		return
	}
	if errors.Is(err, replicastate.ErrMissedCompaction) {
		r.log.Info("replica has missed passes of compaction and needs a snapshot", "err", err)
	} else {
		r.log.Error("halted replica", "err", err)
	}
	r.repair.Halt(err)
	r.publishRepair()
	r.closeState(fmt.Errorf("%w: %w", ErrQuarantined, err))
	r.state = StateHalted
	r.h.opt.Events.Quarantined(r.spec.Group, r.spec.Replica, err)
	r.stepRepair()
}

// isSoleVoter reports whether the replica knows of no two voters. That is also so before its first snapshot.
func (r *raftCore) isSoleVoter() bool { return !r.membersUnknown && len(r.membership().Voters()) < 2 }
