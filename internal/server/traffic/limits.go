package traffic

import "time"

const (
	// maxClients bounds the table of a node.
	maxClients = 5000
	// maxOfPattern bounds the entries of a user at an address whose client ids differ only in numbers.
	maxOfPattern = 10
	// maxOfSource bounds the entries of a user at an address.
	maxOfSource = 250
	// After busyRequests, only maxBusyOfSource keeps a connection from an entry of its own.
	busyRequests    = 100
	maxBusyOfSource = 1000
	// keepClosed is how long a client stays after its last connection.
	keepClosed = 10 * time.Minute

	// A connection is counted without a user after maxLoginRequests or loginTime.
	maxLoginRequests = 8
	loginTime        = 2 * time.Second

	// Each client has room for ownTopics. It takes more, up to maxTopics, from the sharedTopics of the node.
	ownTopics    = 4
	maxTopics    = 1000
	sharedTopics = 30_000
	// maxGroups is the number of groups that a client remembers.
	maxGroups = 8
	// maxName bounds the bytes of a client id, a library, a rack and a group.
	maxName = 255

	// maxTopicSeries is the number of topics that have metrics.
	maxTopicSeries = 5000
	// pruneEvery is the number of new topics after which deleted ones are forgotten, if nobody reads the metrics.
	pruneEvery = 1000
	// maxPooledAmounts bounds the memory that a request leaves for the next one.
	maxPooledAmounts = 4096
	// maxListings is the number of lists of the cluster that a node puts together at the same time.
	maxListings = 2
)
