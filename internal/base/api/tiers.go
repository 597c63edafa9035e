package api

import "time"

// Tiers describes whether a node can use the object store that has the remote segments.
type Tiers struct {
	// StoreID is the id of that store in the metadata; empty until a node has written it.
	StoreID string `json:"store_id,omitempty"`
	// Problem is the reason why the node neither offloads nor reads remote segments, and Advice is the remedy.
	Problem string `json:"problem,omitempty"`
	Advice  string `json:"advice,omitempty"`
}

// ReplicaTier describes the segments of a replica that are in the object store, or on their way there.
type ReplicaTier struct {
	// RemoteBytes are only in the object store.
	RemoteBytes int64 `json:"cold_bytes"`
	// Waiting has the segments that should be remote already. Only the leader reports it.
	Waiting *Waiting `json:"waiting,omitempty"`
	// Cloning is set while segments are copied from another topic or cluster. Only the leader reports it.
	Cloning *CloneProgress `json:"copying,omitempty"`
	// Lost describes a remote segment that is missing, damaged or in an archive class.
	Lost string `json:"lost,omitempty"`
	// Stalled is the reason why readers of remote records stand still, if the store fails.
	Stalled string `json:"stalled,omitempty"`
	// Advice is the remedy for Lost, or else for Stalled.
	Advice string `json:"advice,omitempty"`
}

// IsQuiet reports whether there is nothing to report but the remote bytes. t may be nil.
func (t *ReplicaTier) IsQuiet() bool {
	return t == nil || t.Lost+t.Stalled == "" && t.Cloning == nil && !t.Waiting.Overdue()
}

// Waiting describes the segments of a partition that are beyond the local retention and still on the disk.
type Waiting struct {
	Bytes int64 `json:"bytes"`
	// Seconds is how long the oldest of them has been waiting.
	Seconds float64 `json:"seconds"`
	// Problem is the error of the last attempt, if that failed.
	Problem string `json:"problem,omitempty"`
}

// OverdueSeconds is the time after which waiting segments are a problem.
const OverdueSeconds = 60

// Overdue reports whether the segments have been waiting for too long. w may be nil.
func (w *Waiting) Overdue() bool { return w != nil && w.Seconds >= OverdueSeconds }

// CloneProgress is the progress of a partition whose remote segments are copied from another folder of the store.
type CloneProgress struct {
	// Begun: the partition has the state of its origin and takes records.
	Begun     bool  `json:"begun"`
	LeftBytes int64 `json:"left_bytes"`
	// Problem is the error of the last attempt, if that failed.
	Problem string `json:"problem,omitempty"`
}

// TopicOrigin is the source of a restored or cloned topic whose segments are still being copied.
type TopicOrigin struct {
	ClusterID string `json:"cluster_id"`
	TopicID   string `json:"topic_id"`
	// Topic is the name of the source, if it exists in this cluster.
	Topic string    `json:"topic,omitempty"`
	At    time.Time `json:"at"`
}

// TopicStorage is the answer of GET /v1/topics/T/storage: where the records of a topic are, and their price. Prices
// are in US dollars, at common list prices of S3.
type TopicStorage struct {
	// ObjectStore: a node of the cluster has one. Tiered: the topic has remote.storage.enable=true.
	ObjectStore bool `json:"object_store"`
	Tiered      bool `json:"tiered"`
	// DiskBytes are on the disks of the leaders, and AllDiskBytes on those of all replicas.
	DiskBytes    int64 `json:"disk_bytes"`
	AllDiskBytes int64 `json:"all_disk_bytes"`
	// RemoteBytes are only in the object store. MonthlyDollars is their price, without the backups of the other
	// records.
	RemoteBytes    int64   `json:"cold_bytes"`
	MonthlyDollars float64 `json:"monthly_dollars"`
	// WaitingBytes should be remote already.
	WaitingBytes int64 `json:"waiting_bytes"`
	// StaysLocal is the reason why a tiered topic has bytes on the disks, and none that wait.
	StaysLocal string `json:"stays_local,omitempty"`
	// Requests are those that the nodes have sent since their start, for backups and for remote segments.
	Requests       Counts  `json:"requests"`
	RequestDollars float64 `json:"request_dollars"`
	// Origin is set while the topic is an unfinished copy. CloneLeftBytes also counts in a restored cluster.
	Origin         *TopicOrigin `json:"origin,omitempty"`
	CloneLeftBytes int64        `json:"copy_left_bytes"`
	// Partitions has those whose leader answers. Silent are the nodes that do not answer; their part is missing.
	Partitions []PartitionStorage `json:"partitions"`
	Silent     []int32            `json:"silent_nodes,omitempty"`
}

// PartitionStorage describes where the records of a partition are, in the view of its leader.
type PartitionStorage struct {
	Partition int32 `json:"partition"`
	DiskBytes int64 `json:"disk_bytes"`
	// LocalStartOffset is the first offset on the disk.
	LocalStartOffset int64 `json:"local_start_offset"`
	ReplicaTier
}

// Counts are the requests to a store by kind, including failed ones, and the bytes that successful ones moved.
type Counts struct {
	Get          int64 `json:"get"`
	Put          int64 `json:"put"`
	Copy         int64 `json:"copy"`
	List         int64 `json:"list"`
	Delete       int64 `json:"delete"`
	ReadBytes    int64 `json:"read_bytes"`
	WrittenBytes int64 `json:"written_bytes"`
}

// Requests returns the number of requests of all kinds.
func (c Counts) Requests() int64 { return c.Get + c.Put + c.Copy + c.List + c.Delete }

// Plus returns the sums of c and o.
func (c Counts) Plus(o Counts) Counts {
	return Counts{
		Get: c.Get + o.Get, Put: c.Put + o.Put, Copy: c.Copy + o.Copy, List: c.List + o.List,
		Delete:    c.Delete + o.Delete,
		ReadBytes: c.ReadBytes + o.ReadBytes, WrittenBytes: c.WrittenBytes + o.WrittenBytes,
	}
}

// Dollars returns the list price of the requests.
func (c Counts) Dollars() float64 {
	return float64(c.Get)*dollarsPerRead + float64(c.Put+c.Copy+c.List)*dollarsPerWrite
}

// Common list prices of S3 in US dollars. Deletions cost nothing, and neither does traffic within a region.
const (
	dollarsPerRead     = 0.0004 / 1000 // GET
	dollarsPerWrite    = 0.005 / 1000  // PUT, COPY and a page of LIST
	dollarsPerGiBMonth = 0.023
)

// MonthlyDollars returns the list price of keeping bytes in the store for a month.
func MonthlyDollars(bytes int64) float64 { return float64(bytes) / (1 << 30) * dollarsPerGiBMonth }
