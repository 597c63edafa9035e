package availability

// MajorityOf reports whether the voters that count are a quorum. It is for a replica that judges its own group: it
// knows which voters answer it, but not the links between them.
func MajorityOf[V any](voters []V, counts func(V) bool) bool {
	missing := Majority(len(voters))
	for _, v := range voters {
		if counts(v) {
			missing--
		}
	}
	return missing <= 0
}
