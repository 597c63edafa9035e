package topicconfig

// Retired reports whether name is a setting of topics that Kafka 4 has removed and that would have no effect here.
// Definitions of topics that were written for older releases still have them. The Kafka API accepts any value, and
// neither stores nor shows it.
func Retired(name string) bool {
	return name == "message.format.version" || name == "message.downconversion.enable"
}
