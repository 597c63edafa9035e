package topology

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"chronik/internal/coordinator/group/assign"
)

// application is a group whose members have their last assignment. Its odd subtopologies have no state.
type application struct {
	tasks    []int32
	standbys int
	members  []Member
}

func (a *application) start(process string, threads int) {
	for range threads {
		a.members = append(a.members, Member{Process: process})
	}
}

func (a *application) stop(process string) {
	a.members = slices.DeleteFunc(a.members, func(m Member) bool { return m.Process == process })
}

func (a *application) assign() {
	topology := &Topology{Subtopologies: make([]Subtopology, len(a.tasks))}
	for i := 0; i < len(a.tasks); i += 2 {
		topology.Subtopologies[i].Changelogs = []Internal{{}}
	}
	for i, got := range topology.Assign(a.tasks, a.standbys, a.members) {
		a.members[i].Active, a.members[i].Standby = got.Active, got.Standby
	}
}

// places returns the process of each active task, and those of its standby tasks.
func (a *application) places() (active map[Task]string, standby map[Task][]string) {
	active, standby = map[Task]string{}, map[Task][]string{}
	for _, m := range a.members {
		for _, task := range m.Active {
			active[task] += m.Process
		}
		for _, task := range m.Standby {
			standby[task] = append(standby[task], m.Process)
		}
	}
	return active, standby
}

// reassign counts the active tasks that get a new process, those of them that lack their state there, and the standby
// tasks that lack it.
func (a *application) reassign() (moved, restored, copied int) {
	active, standby := a.places()
	a.assign()
	nextActive, nextStandby := a.places()
	for task, process := range nextActive {
		if process != active[task] {
			moved++
		}
		if process != active[task] && !slices.Contains(standby[task], process) {
			restored++
		}
		for _, process := range nextStandby[task] {
			if process != active[task] && !slices.Contains(standby[task], process) {
				copied++
			}
		}
	}
	return moved, restored, copied
}

func (a *application) threads() map[string]int {
	all := map[string]int{}
	for _, m := range a.members {
		all[m.Process]++
	}
	return all
}

// fair reports whether so many threads have their share of all tasks, and of those of each subtopology.
func (a *application) fair(has []Task, threads int) bool {
	near := func(n, of int) bool {
		return max(n*len(a.members)-of*threads,
			of*threads-n*len(a.members)) < len(a.members)
	}
	each, total := make([]int, len(a.tasks)), 0
	for _, task := range has {
		each[task.Topic]++
	}
	for i, count := range a.tasks {
		if !near(each[i], int(count)) {
			return false
		}
		total += int(count)
	}
	return near(len(has), total)
}

func (a *application) all() (all []Task) {
	for i, count := range a.tasks {
		for n := range count {
			all = append(all, Task{Topic: int32(i), Number: n})
		}
	}
	return all
}

// broken returns the rule that the assignment breaks.
func (a *application) broken() string {
	threads, load, byProcess := a.threads(), map[string]int{}, map[string][]Task{}
	for _, m := range a.members {
		if !a.fair(m.Active, 1) || !slices.IsSortedFunc(m.Active, assign.Compare) {
			return "the share of a member"
		}
		byProcess[m.Process] = append(byProcess[m.Process], m.Active...)
		load[m.Process] += len(m.Active) + len(m.Standby)
		for _, o := range a.members {
			more := len(m.Active) + len(m.Standby) - len(o.Active) - len(o.Standby)
			if o.Process == m.Process && len(m.Standby) > 0 && more > 1 {
				return "the standby tasks of a member"
			}
		}
	}
	for process, n := range threads {
		if !a.fair(byProcess[process], n) {
			return "the share of a process"
		}
	}
	active, standby := a.places()
	for _, task := range a.all() {
		holders := append([]string{active[task]}, standby[task]...)
		slices.Sort(holders)
		want := min(a.standbys, len(threads)-1) * int(1-task.Topic%2)
		if threads[active[task]] == 0 || len(standby[task]) != want || len(slices.Compact(holders)) != 1+want {
			return fmt.Sprint("the owners of ", task)
		}
		for _, from := range standby[task] {
			for to := range threads {
				if !slices.Contains(holders, to) && (load[to]+1)*threads[from] < load[from]*threads[to] {
					return "the standby tasks of a process"
				}
			}
		}
	}
	return ""
}

// change starts or stops a process or a thread, or changes the tasks. A process remains.
func (a *application) change(random *rand.Rand, processes, tasks int) {
	process := string(rune('a' + random.IntN(processes)))
	switch random.IntN(5) {
	case 0:
		a.stop(process)
	case 1:
		a.tasks[random.IntN(len(a.tasks))] = 1 + random.Int32N(int32(tasks))
	case 2:
		a.members = a.members[min(1, len(a.members)):]
	default:
		a.start(process, 1+random.IntN(3))
	}
	if len(a.members) == 0 {
		a.start(process, 1)
	}
}

func TestAssignmentsKeepTheRules(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		a := application{tasks: slices.Repeat([]int32{5}, 1+random.IntN(5)), standbys: random.IntN(3)}
		for range 12 {
			a.change(random, 6, 20)
			a.assign()
			if rule := a.broken(); rule != "" {
				t.Fatalf("seed %d: %s: %+v", seed, rule, a)
			}
			before := slices.Clone(a.members)
			a.assign()
			if !reflect.DeepEqual(before, a.members) {
				t.Fatalf("seed %d: without a cause, %v became %v", seed, before, a.members)
			}
		}
	}
}

// best tries all fair ways to give the tasks to three processes. It returns the fewest moves, and for these the fewest
// tasks without state.
func (a *application) best() (best [2]int) {
	active, standby := a.places()
	all, threads, ways := a.all(), a.threads(), 1
	for range all {
		ways *= 3
	}
	best[0] = len(all) + 1
	for way := range ways {
		var cost [2]int
		has := map[string][]Task{}
		for _, task := range all {
			process := "abc"[way%3:][:1]
			has[process], way = append(has[process], task), way/3
			if process != active[task] {
				cost[0]++
			}
			if process != active[task] && !slices.Contains(standby[task], process) {
				cost[1]++
			}
		}
		unfair := slices.ContainsFunc([]string{"a", "b", "c"},
			func(p string) bool { return !a.fair(has[p], threads[p]) })
		if !unfair && slices.Compare(cost[:], best[:]) < 0 {
			best = cost
		}
	}
	return best
}

func TestNoFairAssignmentMovesFewerTasks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	a := application{tasks: []int32{2, 1, 2}, standbys: 1}
	for step := range 200 {
		a.change(random, 3, 3)
		a.members = a.members[max(0, len(a.members)-6):]
		if len(a.all()) > 7 {
			continue
		}
		want := a.best()
		if moved, restored, _ := a.reassign(); [2]int{moved, restored} != want {
			t.Fatalf("step %d: %d moves, %d without state; %v are possible", step, moved, restored, want)
		}
	}
}

func TestProcessesJoinAndFail(t *testing.T) {
	a := application{tasks: []int32{30, 0, 30}, standbys: 1}
	for _, process := range []string{"a", "b", "c", "d"} {
		a.start(process, 2)
	}
	a.assign()
	failed := a
	failed.members = slices.Clone(a.members)
	failed.stop("b")
	if moved, restored, _ := failed.reassign(); moved != 15 || restored > 3 {
		t.Errorf("after a failure, %d tasks moved, and %d of them had no state", moved, restored)
	}
	a.start("e", 2)
	if moved, _, copied := a.reassign(); moved != 12 || copied > 12 {
		t.Errorf("after a join, %d active and %d standby tasks moved", moved, copied)
	}
}

func TestTasksReturnToTheirStateOnDisk(t *testing.T) {
	a := application{tasks: []int32{3}, standbys: 1}
	for i, process := range []string{"a", "b", "c"} {
		stored := []Task{{Number: int32(2 - i)}, {Topic: 7}, {Number: -1}}
		a.members = append(a.members, Member{Process: process, Stored: stored})
	}
	a.assign()
	for _, m := range a.members {
		if !slices.Equal(m.Active, m.Stored[:1]) {
			t.Errorf("%+v", m)
		}
	}
}

func BenchmarkAssign(b *testing.B) {
	for _, size := range [][3]int{{2, 32, 4}, {50, 100, 100}, {1000, 100, 200}} {
		b.Run(fmt.Sprintf("%dx%d tasks, %d processes", size[0], size[1], size[2]), func(b *testing.B) {
			a := application{tasks: slices.Repeat([]int32{int32(size[1])}, size[0]), standbys: 2}
			for i := range size[2] {
				a.start(fmt.Sprint(i), 4)
			}
			a.assign()
			for i := 0; b.Loop(); i++ {
				a.stop(fmt.Sprint(i))
				a.start(fmt.Sprint(size[2]+i), 1+i%4)
				a.assign()
			}
		})
	}
}

func TestAllProcessesHaveStandbyTasksForEachOther(t *testing.T) {
	a := application{tasks: []int32{48}, standbys: 1}
	for _, process := range []string{"a", "b", "c", "d"} {
		a.start(process, 1)
	}
	a.assign()
	active, standby := a.places()
	pairs := map[string]int{}
	for task, process := range active {
		pairs[process+standby[task][0]]++
	}
	for _, n := range pairs {
		if n < 3 || n > 5 || len(pairs) != 12 {
			t.Fatal(pairs)
		}
	}
}
