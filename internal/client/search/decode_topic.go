package search

// SetTopic chooses the topic of the next keys and values. The decoder may be nil.
func (d *Decoder) SetTopic(topic string) {
	if d != nil {
		d.subjects = [2]string{PartKey: topic + "-key", PartValue: topic + "-value"}
	}
}
