package topology

import (
	"slices"

	"chronik/internal/coordinator/group/assign"
)

// Task is a task. Its Topic is the position of its subtopology, and its Number is its partition.
type Task = assign.Partition

// Member is a member of a group: one thread of a process. Tasks that do not exist are ignored.
type Member struct {
	Process string
	// Active and Standby are its last target assignment.
	Active, Standby []Task
	// Stored are the tasks whose state it has reported to be on its disk.
	Stored []Task
}

// Assignment has the tasks that a member shall have. Both lists are sorted.
type Assignment struct{ Active, Standby []Task }

// worker is a process or one of its members. Tasks are first divided among the processes, and then in the same way
// among the members of each.
type worker struct {
	members []Member
	Assignment
}

// Assign returns the target assignment of each member, by the rules in the description of the package. Tasks are those
// of a Layout. Each stateful task gets so many standby tasks, as far as there are other processes.
func (t *Topology) Assign(tasks []int32, standbys int, members []Member) []Assignment {
	result := make([]Assignment, len(members))
	if len(members) == 0 {
		return result
	}
	var all, stateful []Task
	for i, count := range tasks {
		for n := range count {
			all = append(all, Task{Topic: int32(i), Number: n})
		}
		if t.Subtopologies[i].Stateful() {
			stateful = append(stateful, all[len(all)-int(count):]...)
		}
	}
	processes, positions := byProcess(members)
	divideActive(all, processes)
	divideStandby(stateful, min(standbys, len(processes)-1), processes)
	for i, p := range processes {
		threads := make([]worker, len(p.members))
		for j := range threads {
			threads[j].members = p.members[j : j+1]
		}
		divideActive(p.Active, threads)
		divideStandby(p.Standby, 1, threads)
		for j, thread := range threads {
			slices.SortFunc(thread.Standby, assign.Compare)
			result[positions[i][j]] = thread.Assignment
		}
	}
	return result
}

// byProcess returns the processes, and for each the positions of its members.
func byProcess(members []Member) (processes []worker, positions [][]int) {
	known := map[string]int{}
	for i, m := range members {
		if _, ok := known[m.Process]; !ok {
			known[m.Process] = len(processes)
			processes, positions = append(processes, worker{}), append(positions, nil)
		}
		p := known[m.Process]
		processes[p].members, positions[p] = append(processes[p].members, m), append(positions[p], i)
	}
	return processes, positions
}

// holder is a worker that has the state of a task.
type holder struct {
	worker int
	cost   int64 // of making the task active there
}

// The costs of an active task on a worker. One cost of a higher order outweighs those of all tasks in a lower order.
const (
	costStay    = 0
	costStandby = 1 << 20
	costStored  = costStandby + 1
	costRestore = costStandby + 2
	costRoundUp = 1 << 40 // for a task beyond a share that is rounded down
)

// holdersOf returns for each task the workers that have its state. It also counts the members.
func holdersOf(workers []worker) (holders map[Task][]holder, members int) {
	holders = map[Task][]holder{}
	for i, w := range workers {
		note := func(tasks []Task, cost int64) {
			for _, task := range tasks {
				holders[task] = append(holders[task], holder{i, cost})
			}
		}
		for _, m := range w.members {
			note(m.Active, costStay)
			note(m.Standby, costStandby)
			note(m.Stored, costStored)
		}
		members += len(w.members)
	}
	return holders, members
}

// divideActive gives each of the sorted tasks to one worker. It finds the cheapest flow through this network, which has
// a pool for each subtopology, and a portion for each subtopology and worker:
//
//	source ──▶ task ──────▶ portion ──▶ worker ──▶ sink
//	             └──▶ pool ──┘
//
// A task leads directly to the portions of its holders. The edges from portions and workers carry their shares. Shares
// can always be rounded so that all sums are right, so each task finds a way.
func divideActive(tasks []Task, workers []worker) {
	holders, members := holdersOf(workers)
	n := newNetwork()
	share := func(from, to, count int, w worker) {
		n.connect(from, to, count*len(w.members)/members, 0)
		n.connect(from, to, min(count*len(w.members)%members, 1), costRoundUp)
	}
	firstWorker := n.add(len(workers))
	for i, w := range workers {
		share(firstWorker+i, sink, len(tasks), w)
	}
	firstTask := n.add(len(tasks))
	var pools []int // of each task; the portions follow their pool
	for len(pools) < len(tasks) {
		rest, count := tasks[len(pools):], 0
		pool := n.add(1 + len(workers))
		for ; count < len(rest) && rest[count].Topic == rest[0].Topic; count++ {
			node := firstTask + len(pools)
			n.connect(source, node, 1, 0)
			n.connect(node, pool, 1, costRestore)
			for _, h := range holders[rest[count]] {
				n.connect(node, pool+1+h.worker, 1, h.cost)
			}
			pools = append(pools, pool)
		}
		for i, w := range workers {
			n.connect(pool, pool+1+i, count, 0)
			share(pool+1+i, firstWorker+i, count, w)
		}
	}
	n.fill()
	for i, task := range tasks {
		next := n.follow(firstTask + i)
		if next == pools[i] {
			next = n.follow(next)
		}
		w := &workers[next-pools[i]-1]
		w.Active = append(w.Active, task)
	}
}
