package groupconfig

import "time"

// Settings are the values that hold for a group.
type Settings struct {
	// A member is removed if it sends no heartbeat for so long.
	ConsumerSession, ShareSession time.Duration
	// The time between the heartbeats of a settled member. 0: it is not set, and the coordinator chooses it.
	ConsumerHeartbeat, ShareHeartbeat time.Duration
	// The shortest time between two target assignments.
	ConsumerAssignmentInterval, ShareAssignmentInterval time.Duration

	// LockDuration is the time that a member of a share group has for a record.
	LockDuration time.Duration
	// DeliveryLimit is the number of deliveries of a record.
	DeliveryLimit int
	// MaxLocks limits the records of a partition that are in flight.
	MaxLocks int
	// Reset is the place at which a share group begins to read a partition.
	Reset Reset
	// ReadCommitted: a share group gets no records of open or aborted transactions.
	ReadCommitted bool
}

// Reset is the place at which a share group begins to read a partition.
type Reset struct {
	To Place
	// Ago belongs to ByDuration: the group begins with the first record that is not older.
	Ago time.Duration
}

// Place is a kind of Reset.
type Place int8

// The kinds of Reset.
const (
	Latest Place = iota
	Earliest
	ByDuration
)

// defaults is never changed.
var defaults = func() Settings {
	var s Settings
	for i := range Table {
		_ = Table[i].read(Table[i].Default, &s) // TestDefaults checks them
	}
	s.ConsumerHeartbeat, s.ShareHeartbeat = 0, 0
	return s
}()

// Default returns the settings of a group that has none of its own.
func Default() Settings { return defaults }

// Effective returns the settings of a group that has these values of its own. It ignores names and values that this
// release does not know.
func Effective(own map[string]string) Settings {
	s := defaults
	for name, value := range own {
		if setting := Find(name); setting != nil {
			_ = setting.read(value, &s) // an error leaves the default
		}
	}
	return s
}
