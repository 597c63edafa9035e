package group

import "slices"

// consumerProtocol is the protocol type of consumers. The metadata of their members are subscriptions.
const consumerProtocol = "consumer"

// subscribedTopics reads the topics of a consumer's subscription (Kafka's
// ConsumerProtocolSubscription): every version begins with
// the version and the topics; the rest differs. kmsg is not used, because it would
// allocate as many items of the rest as the bytes claim.
func subscribedTopics(metadata []byte) ([]string, error) {
	r := newReader(metadata)
	_, topics := readTopics(&r)
	return topics, r.Err()
}

func readTopics(r *reader) (version int16, topics []string) {
	version, count := int16(r.U16("version")), int32(r.U32("number of topics"))
	if version < 0 || int(count) > r.Len()/2 {
		r.Fail(0, "version %d with %d topics in %d bytes", version, count, r.Len())
	}
	if r.Failed() {
		return 0, nil
	}
	topics = make([]string, 0, max(0, count)) // negative: null
	for range count {
		topics = append(topics, readName(r))
	}
	return version, topics
}

func readName(r *reader) string {
	size := int16(r.U16("length of a topic"))
	return string(r.Bytes(uint64(size), "topic")) // a negative size never fits
}

// consumerSubscription is the metadata of a classic consumer, without the data of its assignor.
type consumerSubscription struct {
	topics []string
	owned  []topicPartitions // from version 1 on
	rack   string            // from version 3 on
}

type topicPartitions struct {
	topic      string
	partitions []int32
}

func readSubscription(metadata []byte) (s consumerSubscription, err error) {
	r := newReader(metadata)
	version, topics := readTopics(&r)
	s.topics = topics
	if version >= 1 {
		readUserData(&r)
		s.owned = readPartitions(&r)
	}
	if version >= 3 {
		r.U32("generation")
		if size := int16(r.U16("length of the rack")); size > 0 {
			s.rack = string(r.Bytes(uint64(size), "rack"))
		}
	}
	return s, r.Err()
}

// readAssignment reads the partitions of a classic consumer. standard is false if the assignment has another form, or
// has data of a custom assignor.
func readAssignment(assignment []byte) (all []topicPartitions, standard bool) {
	if len(assignment) == 0 {
		return nil, true
	}
	r := newReader(assignment)
	r.U16("version")
	all = readPartitions(&r)
	return all, len(readUserData(&r)) == 0 && !r.Failed()
}

func readUserData(r *reader) []byte {
	return r.Bytes(uint64(max(0, int32(r.U32("length of the user data")))), "user data") // negative: null
}

// readPartitions allocates only for the bytes that it has read.
func readPartitions(r *reader) (all []topicPartitions) {
	for topics := int32(r.U32("number of topics")); topics > 0 && !r.Failed(); topics-- {
		t := topicPartitions{topic: readName(r)}
		for n := int32(r.U32("number of partitions")); n > 0 && !r.Failed(); n-- {
			t.partitions = append(t.partitions, int32(r.U32("partition")))
		}
		all = append(all, t)
	}
	return all
}

// sameTopics reports whether two subscriptions of a consumer contain the same topics. Their other
// parts differ at each start of a member. Metadata of another form has no topics to compare.
func sameTopics(a, b []byte) bool {
	as, errA := subscribedTopics(a)
	bs, errB := subscribedTopics(b)
	if errA != nil || errB != nil {
		return true
	}
	return slices.Equal(sortedSet(as), sortedSet(bs))
}

// topicsOf returns the topics of all subscriptions.
func topicsOf(subscriptions [][]byte) (map[string]bool, error) {
	all := map[string]bool{}
	for _, s := range subscriptions {
		topics, err := subscribedTopics(s)
		if err != nil {
			return nil, err
		}
		for _, t := range topics {
			all[t] = true
		}
	}
	return all, nil
}
