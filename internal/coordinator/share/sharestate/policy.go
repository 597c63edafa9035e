package sharestate

// Policy has the settings that decide when a record is available (rule Q15). All times are milliseconds.
type Policy struct {
	// Backoff is the pause after the first failed delivery. With Exponential it doubles after each further one.
	Backoff, MaxBackoff int64
	Exponential         bool
	// Delay counts from the timestamp of a record.
	Delay int64
	// DeliverAt: the time in the header of a record counts.
	DeliverAt  bool
	OrderByKey bool
}

// Delays reports whether a record may have to wait for its first delivery.
func (p Policy) Delays() bool { return p.Delay > 0 || p.DeliverAt }

// IsOn reports whether a record may have to wait at all.
func (p Policy) IsOn() bool { return p.Backoff > 0 || p.Delays() || p.OrderByKey }

// maxTime is thousands of years away. It keeps the timestamps of clients from overflowing.
const maxTime = 1 << 50

// Due returns the date from which a record may be delivered, or 0 for at once. header is 0 if it has no such time.
func (p Policy) Due(timestamp, header int64) (date int64) {
	if p.Delay > 0 {
		date = min(timestamp, maxTime) + p.Delay
	}
	if p.DeliverAt {
		date = max(date, min(header, maxTime))
	}
	return max(date, 0)
}

// pause returns the pause of a record after so many failed deliveries. It is up to a fifth longer, so that the records
// of an outage do not all return together. Neighbours get the same pause, so that they share a read.
func (p Policy) pause(offset int64, failures uint8) int64 {
	const neighbours, maxDoublings, golden = 64, 27, 0x9e3779b97f4a7c15
	pause := p.Backoff
	if p.Exponential {
		pause <<= min(failures-1, maxDoublings)
	}
	random := (uint64(offset)/neighbours + uint64(failures)) * golden >> 56 // 0 to 255
	pause += pause / 5 * int64(random) / 255
	return min(pause, max(p.MaxBackoff, p.Backoff))
}

// TotalBackoff returns about the sum of the pauses of a record that uses up so many deliveries.
func (p Policy) TotalBackoff(deliveries int) (sum int64) {
	for failures := 1; failures < deliveries; failures++ {
		sum += p.pause(0, uint8(failures))
	}
	return sum
}

// Key stands for the key of a record. Two keys with the same hash share an order, which keeps the order of each.
type Key uint64

// noKey is the Key of a record that has no order.
const noKey Key = 0

// KeyOf returns the Key of a record, which is the hash FNV-1a. A null key has no order.
func (p Policy) KeyOf(key []byte) Key {
	if !p.OrderByKey || key == nil {
		return noKey
	}
	hash := Key(14695981039346656037)
	for _, b := range key {
		hash = (hash ^ Key(b)) * 1099511628211
	}
	return max(hash, 1)
}
