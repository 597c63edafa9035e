package usage

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func hostOf(n int) netip.Addr { return netip.AddrFrom4([4]byte{127, 0, byte(n >> 8), byte(n)}) }

// alphaName returns a different word without a pattern for each number.
func alphaName(n int) string {
	return strings.Map(func(c rune) rune { return c - '0' + 'k' }, fmt.Sprint(n))
}

func groups(used *int64, limit int64) *Tracker {
	return NewTracker(Kind{
		Name: "groups", Noun: "groups", Named: "named", Setting: "max", Rate: 20, Burst: 1000,
		Use:    func() (int64, int64) { return *used, limit },
		Advice: func(Holder) string { return "stop it" },
	})
}

func TestPattern(t *testing.T) {
	for name, want := range map[string]string{
		"": "", "rdkafka": "rdkafka", "producer-17": "producer-*", "worker7.eu": "worker*.eu", "\xff-1": "\xff-*",
		"consumer-job-0f8fad5b-dcba-469f-a165-70867728950e-3": "consumer-job-*",
		strings.Repeat("x", 32_000):                           strings.Repeat("x", maxText) + "*",
	} {
		if got := Pattern(name); got != want {
			t.Errorf("%.60q gives %q, want %q", name, got, want)
		}
	}
}

func TestGlobIsSafe(t *testing.T) {
	for name, want := range map[string]string{"job-1": "job-*", "12-345": "??-???", "123": "", "a'b-1": "", "\x1b1": ""} {
		got, ok := Holder{Name: Pattern(name), LastName: name}.Glob()
		if ok != (want != "") || (ok && got != want) {
			t.Errorf("%q gives %q, %v", name, got, ok)
		}
	}
}

func TestFloodIsSlowedAndNamed(t *testing.T) {
	for want, request := range map[string]func(int) (Client, string){
		`client "consumer-job-*"`: func(i int) (Client, string) {
			return Client{"app", hostOf(i % 100), fmt.Sprintf("consumer-job-%d-1", i)}, fmt.Sprint("job-", i)
		},
		`client "rdkafka" of user "app" at 127.0.0.1 `: func(i int) (Client, string) {
			return Client{"app", hostOf(1), "rdkafka"}, fmt.Sprint(i)
		},
		`client "cron" `: func(i int) (Client, string) { return Client{"app", hostOf(1), "cron"}, alphaName(i) },
		`at 127.0.0.2 `:  func(i int) (Client, string) { return Client{"app", hostOf(2), alphaName(i)}, alphaName(i) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var used int64
			c := groups(&used, 1e9)
			for began := time.Now(); time.Since(began) < 55*time.Second; used++ {
				client, name := request(int(used))
				time.Sleep(time.Millisecond + c.Add(client, name, 1))
			}
			if used > 2500 || len(c.programs) > maxPrograms {
				t.Errorf("%s: %d were created, by %d programs", want, used, len(c.programs))
			}
			if p := c.Report().Problems; len(p) != 1 || !strings.Contains(p[0].Text, want) {
				t.Errorf("%s: %+v", want, p)
			}
			if pause := c.Add(Client{"app", hostOf(1), "rdkafka"}, "billing", 1); pause > 0 {
				t.Errorf("%s: its neighbour pauses for %v", want, pause)
			}
			time.Sleep(window + WarnFor)
			if p := c.Report().Problems; len(p) > 0 {
				t.Errorf("after the flood: %+v", p)
			}
		})
	}
}

func TestSlowGrowthGetsANote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := groups(new(int64), 1e9)
		for i := range 110 {
			if pause := c.Add(Client{"app", hostOf(1), "cron"}, fmt.Sprint("job-", i), 1); pause > 0 {
				t.Fatalf("it pauses for %v", pause)
			}
			time.Sleep(time.Second / 2)
		}
		p := c.Report().Problems
		if len(p) != 1 || p[0].Level != api.LevelNote {
			t.Fatalf("%+v", p)
		}
		testkit.Golden(t, "note", p[0].Text)
		time.Sleep(window + WarnFor)
		if p := c.Report().Problems; len(p) > 0 {
			t.Errorf("after its end: %+v", p)
		}
	})
}

func TestRestartOfAFleetIsNoFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := groups(new(int64), 1e9)
		for pod := range 600 {
			for range 20 {
				c.Add(Client{"app", hostOf(pod), "producer-1"}, "", 1)
			}
			time.Sleep(200 * time.Millisecond)
			if p := c.Report().Problems; len(p) > 0 {
				t.Fatalf("%+v", p)
			}
		}
	})
}

func TestTheLargestIsRefusedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used int64
		admit := func(c *Tracker, name string) bool {
			_, err := c.Admit(Client{Host: hostOf(1), ID: "rdkafka"}, name, 1)
			if err == nil {
				used++
			}
			return err == nil
		}
		var c *Tracker
		for range 3 { // restarts of the node
			c = groups(&used, 1000)
			for i := range 2000 {
				admit(c, fmt.Sprint("job-", i))
			}
		}
		if used < 500 || used > 600 || !admit(c, "billing") {
			t.Errorf("the flood has left no room, or got too little: %d", used)
		}
		time.Sleep(time.Minute)
		if p := c.Report().Problems; len(p) != 1 || p[0].Level != api.LevelNote || !strings.Contains(p[0].Text, "job-*") {
			t.Errorf("after the flood: %+v", p)
		}
		if used = 1000; admit(c, "shipping") {
			t.Error("admitted beyond the limit")
		}
		if used = 10; !admit(c, "job-1") {
			t.Error("refused after the clean-up")
		}
	})
}
