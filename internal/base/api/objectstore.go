package api

// ObjectStore is the object store as the answering node sees it.
type ObjectStore struct {
	URL string `json:"url"`
	// Problem is the reason why the node uploads nothing. It is empty if the node uploads, and for 10 s after its
	// start, while it waits for the other nodes.
	Problem string `json:"problem,omitempty"`
	// Advice is the remedy, if the store fails.
	Advice string `json:"advice,omitempty"`
	// Backup is nil while the node starts.
	Backup *BackupProgress `json:"backup,omitempty"`
	// Absent has the running nodes that do not use this store. The backups of the Raft groups that they lead are
	// missing.
	Absent []int32 `json:"absent_nodes,omitempty"`
	// Behind is the number of Raft groups that the node leads and whose latest checkpoint is not in the store.
	Behind int `json:"groups_behind"`
	// UploadingBytes are those that the running uploads of the node have yet to send.
	UploadingBytes int64 `json:"uploading_bytes,omitempty"`
	// ClockAheadSeconds is the node's clock minus the store's. It is 0 until the node has measured it.
	ClockAheadSeconds int64 `json:"clock_ahead_seconds,omitempty"`
	// Drills has the results that drills have reported to this node.
	Drills Drills `json:"drills,omitzero"`
	// Histories is empty unless the store has several folders of this cluster id.
	Histories []BackupHistory `json:"histories,omitempty"`
}

// LacksObjectStore reports whether the node has started without an object store.
func (r *Replicas) LacksObjectStore() bool { return r.ObjectStore == nil && r.Starting == "" }

// BackupHistory is a folder of the object store. A cluster id gets a new one if a copy or a snapshot of its disks runs.
type BackupHistory struct {
	// Name stands for it in --cluster.
	Name string `json:"name"`
	// Standing is chosen, undone, copy or rival. A restore of the cluster id takes the chosen history.
	Standing string `json:"standing"`
	// Own is set for the history of the cluster that answers.
	Own bool `json:"own,omitempty"`
}

// The standings of a BackupHistory.
const (
	// HistoryChosen is the history that the cluster id stands for.
	HistoryChosen = "chosen"
	// HistoryUndone has drawn no fencing token since another history has asked it to.
	HistoryUndone = "undone"
	// HistoryCopy has started from the disks of another history, while that one kept running.
	HistoryCopy = "copy"
	// HistoryRival is one of several histories of which any may be the original.
	HistoryRival = "rival"
)

// Counts are the requests to the object store by kind, including failed ones, and the bytes that successful ones moved.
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
