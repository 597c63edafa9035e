package mirror_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"chronik/test/harness/inproc"
	"chronik/test/harness/kafkamodel"
)

// TestRandomMirror disturbs both sides. The copy is always a beginning of the source, and never stops.
func TestRandomMirror(t *testing.T) {
	seeds := 3
	if os.Getenv("CHRONIK_FULL") != "" {
		seeds = 40
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			o := pairOptions{nodes: 3, source: kafkamodel.Options{
				Brokers: 3,
				Flavour: kafkamodel.Flavour(seed / 2 % 2),
			}}
			var lenient []inproc.Leniency
			if seed%2 == 1 {
				o.settings, lenient = []string{"cleanup.policy=compact"}, []inproc.Leniency{inproc.Compacted}
			}
			o.run(t, func(x *pair) {
				w := &walk{pair: x, random: rand.New(rand.NewPCG(uint64(seed), 0)), compacts: lenient != nil}
				for range 60 {
					w.write()
					w.disturb()
					time.Sleep(time.Duration(w.random.IntN(1500)) * time.Millisecond)
					if here, err := x.Read("orders", 0); err == nil { // else it has no leader at present
						must(x.t, inproc.Compare(inproc.LogOf(x.p), here, append(lenient, inproc.Prefix)...))
					}
				}
				w.heal()
				x.equal(lenient...)
				x.neverStopped()
			})
		})
	}
}

// walk makes the steps of TestRandomMirror.
type walk struct {
	*pair
	random   *rand.Rand
	compacts bool
	open     [2]bool // the producers with an open transaction
}

func (w *walk) record() string { return fmt.Sprintf("k%d=%d", w.random.IntN(8), w.random.Int()) }

func (w *walk) write() {
	for range w.random.IntN(4) {
		i := w.random.IntN(len(w.open))
		producer := kafkamodel.Producer{ID: int64(i + 1), Transactional: true}
		switch n := w.random.IntN(6); {
		case n < 2:
			w.p.Append(w.record(), w.record())
		case n < 4 || !w.open[i]:
			w.p.AppendAs(producer, w.record(), w.record())
			w.open[i] = true
		case n == 4:
			w.p.Commit(producer)
			w.open[i] = false
		default:
			w.p.Abort(producer)
			w.open[i] = false
		}
	}
}

func (w *walk) disturb() {
	node, state := 1+w.random.IntN(3), w.p.State()
	switch w.random.IntN(16) {
	case 0, 1:
		w.p.MoveLeader(int32(node))
	case 2, 3:
		if w.compacts {
			w.p.Compact(kafkamodel.Cleaning{})
		}
	case 4:
		w.p.MoveStart(state.Start + w.random.Int64N(state.Stable-state.Start+1))
	case 5:
		w.old.Throttle(time.Second)
	case 6:
		w.r.Net.Hang(w.Host(node), w.old.Addr(state.Leader))
	case 7:
		w.r.Net.Cut(w.Host(node), w.old.Addrs()...)
	case 8:
		w.old.ForgetSessions()
	case 9:
		down := [][]int{{node}, {node}, {1, 2, 3}}[w.random.IntN(3)]
		w.Crash(down...)
		w.Start(down...)
	default:
		w.heal()
	}
}

func (w *walk) heal() {
	w.old.Throttle(0)
	w.r.Net.Heal(inproc.Everyone, w.old.Addrs()...)
}
