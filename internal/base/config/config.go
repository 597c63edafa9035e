package config

import (
	"cmp"
	"net"
	"slices"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
)

// Config holds the settings of a node. settings.go describes each of them. See also ClusterSettings.
type Config struct {
	Node        Node
	Kafka       Kafka
	Raft        Raft
	Admin       Admin
	Registry    Registry
	TLS         TLS
	Auth        Auth
	OAuth       OAuth
	Cluster     Cluster
	Snapshot    Snapshot
	ObjectStore ObjectStore
	Raftlog     Raftlog
	Group       Group
	Txn         Txn
	Mirror      Mirror
	Log         Log

	// file has what the sources say about the cluster settings. These values need not be in force, so no other package
	// gets them as fields.
	file ClusterSettings
	// origins has the origin of each value that is not the default, by the name of the setting.
	origins map[string]string
	// ignored has a warning for each unknown variable.
	ignored []*hint.Error
	// guessed is not nil if kafka.advertised is the address of the container, because nobody has set it.
	guessed *containerNet
}

// Node is the section node.
type Node struct {
	ID      ident.NodeID
	DataDir string
	Rack    string
	// Memory is 0 while it is unknown. Budget divides it.
	Memory Size
	// MaxReplicas is 0 if the limit follows from Memory.
	MaxReplicas int
	// MaxProducerIDs is 0 if the limit follows from Memory.
	MaxProducerIDs int
	// ScrubInterval is the time in which the node checks all records on its disk once. 0: never.
	ScrubInterval time.Duration
	// EraseWithin is the time in which a removed record leaves all files of the node.
	EraseWithin time.Duration
	EmptyDir    EmptyDir
	Container   bool // the node runs in the container image
}

// Kafka is the section kafka.
type Kafka struct {
	Listen     string
	Advertised string // not empty after Load
	// MaxConnections limits the open connections. 0 means that the open files and the memory decide.
	MaxConnections int
	// MaxConnectionsPerIP limits those of one address, unless it is 0 or ConnectionOverrides names the address.
	MaxConnectionsPerIP int
	ConnectionOverrides []string
	// MaxFetchSessions limits the incremental fetch sessions. 0 means none.
	MaxFetchSessions int
	// YieldBytesPerSecond is the rate down to which readers of a backlog yield to producers.
	YieldBytesPerSecond Size
	// Security has the protocols that Listen accepts.
	Security   Protocols
	Listeners  []Listener // further listeners; AllListeners has all of them
	ClientCert string     // "none", "optional" or "required"
	Mechanisms []string
	Reauth     time.Duration // 0: a login lasts as long as its token or certificate
}

// TLS is the section tls. Each value is the path of a PEM file.
type TLS struct {
	Cert     string
	Key      string
	CA       string
	ClientCA string // empty: CA
}

// Auth is the section auth.
type Auth struct {
	FirstUser string // a file with name:password
	Principal string // Kafka's ssl.principal.mapping.rules
}

// OAuth is the section oauth.
type OAuth struct {
	Issuer        string
	Keys          string   // a JWKS file or an https URL
	OtherIssuers  []string // each is ISSUER=KEYS
	Audiences     []string
	AudienceClaim string
	Principal     string // the claim that names the user
	CA            string // a PEM file; empty: the CAs of the system

	// These relax the checks of an identity.
	AllowUnverifiedEmail bool
	Superusers           []string

	// These are cluster settings, and empty until With sets them.
	Groups        string // the claim with the groups of the user; empty: they are unknown
	MissingGroups string // "unknown" or "none"

	// ForConsole applies these.
	ConsoleIssuer, ConsolePrincipal, ConsoleGroups string

	// The console signs in through the issuer if ClientID is set.
	ClientID         string
	ClientSecretFile string
	Scopes           []string
	SessionLength    time.Duration
}

// Raft is the section raft.
type Raft struct {
	Listen            string // not empty after Load
	ElectionTimeout   time.Duration
	HeartbeatInterval time.Duration
	Quiesce           bool
	MaxInflightBytes  Size
	TLS               string   // "off", "optional" or "required"
	Names             []string // names in the certificates of nodes
}

// Admin is the section admin.
type Admin struct {
	Listen     string
	Advertised string // empty: Listen
	Security   string // "open" or "users"
	URL        string // the address in the browser; empty: there is no reverse proxy
}

// Registry is the section registry.
type Registry struct {
	Listen string // empty: the node has no address for schemas
}

// Cluster is the section cluster.
type Cluster struct {
	Peers               []Peer
	DemoteDegradedNodes bool
}

// Peer is one of the first nodes of a cluster.
type Peer struct {
	ID   ident.NodeID
	Addr string // the address at which the others reach its raft.listen
}

// Snapshot is the section snapshot.
type Snapshot struct {
	ThresholdEntries  uint64
	ThresholdBytes    Size
	Interval          time.Duration
	KeepEntries       int64 // not negative after Load
	HoldBytes         Size
	Compression       string
	MaxConcurrent     int
	MaxBytesPerSecond Size // 0: unlimited
	// YieldBytesPerSecond is the rate down to which snapshots and compaction yield to producers.
	YieldBytesPerSecond Size
	// YieldPartitionsPerSecond has no effect.
	YieldPartitionsPerSecond int
}

// ObjectStore is the section object_store.
type ObjectStore struct {
	URL        string
	CacheBytes Size
}

// Raftlog is the section raftlog.
type Raftlog struct {
	// Dir is "" if the log is in the data directory.
	Dir            string
	MaxBytes       Size
	FileBytes      Size
	WriteOnceBytes Size
}

// Group is the section group.
type Group struct {
	Partitions int
	MaxMemory  Size // see GroupMemory
	// InitialRebalanceDelay is 0 if the first rebalance does not wait.
	InitialRebalanceDelay time.Duration
}

// Mirror is the section mirror.
type Mirror struct {
	Clients string
}

// Txn is the section txn.
type Txn struct {
	Partitions int
	MaxMemory  Size // see TxnMemory
}

// Log is the section log.
type Log struct {
	Level   string
	Format  string
	Cleaner Cleaner
}

// Cleaner has the settings of log.cleaner: how this node compacts the partitions that it leads. Their names are
// Kafka's.
type Cleaner struct {
	Enable       bool
	Threads      int
	Backoff      time.Duration
	DedupeBuffer Size // for the key tables of all threads together
	IOBuffer     Size // has no effect
	IORate       Size // bytes read and written a second; 0: unlimited
}

// AdvertisedAddr returns the address that Kafka clients use to reach this node.
func (c *Config) AdvertisedAddr() string { return c.Kafka.Advertised }

// AdminAddr returns the address at which the other nodes and the commands reach this node's admin.listen.
func (c *Config) AdminAddr() string {
	return cmp.Or(c.Admin.Advertised, c.Admin.Listen)
}

// FlagError means that a flag is wrong, not the file or the environment.
type FlagError struct{ Err error }

// Error implements error.
func (e *FlagError) Error() string { return e.Err.Error() }

// Unwrap returns the *hint.Error.
func (e *FlagError) Unwrap() error { return e.Err }

// Default returns the configuration of a node without any settings.
func Default() *Config {
	c := &Config{origins: map[string]string{}}
	for i := range settings {
		if err := settings[i].parse(c, settings[i].def); err != nil {
			panic("config: default of " + settings[i].name + ": " + err.Error())
		}
	}
	c.derive()
	return c
}

// derive computes the values that depend on other settings. It runs after all sources were read and before Validate,
// and changes only values that are not set.
func (c *Config) derive() {
	if c.Raft.Listen == "" {
		c.Raft.Listen = defaultRaftListen
		for _, p := range c.Cluster.Peers {
			if p.ID != c.Node.ID {
				continue
			}
			c.Raft.Listen = p.Addr
			if host, port, err := net.SplitHostPort(p.Addr); err == nil && !isLoopback(host) {
				c.Raft.Listen = ":" + port
			}
			c.origins["raft.listen"] = "from cluster.peers"
		}
	}
	c.deriveContainer()
	c.deriveBuffers()
	switch host, port, err := net.SplitHostPort(c.Kafka.Listen); {
	case err != nil: // Validate reports it
	case c.Kafka.Advertised == "" && !isWildcard(host):
		c.Kafka.Advertised = c.Kafka.Listen
		c.origins["kafka.advertised"] = "from kafka.listen"
	case c.Kafka.Advertised != "" && !hasPort(c.Kafka.Advertised):
		c.Kafka.Advertised = net.JoinHostPort(trimBrackets(c.Kafka.Advertised), port)
	}
	c.deriveListeners()
	if _, port, err := net.SplitHostPort(c.Admin.Listen); err == nil && c.Admin.Advertised != "" &&
		!hasPort(c.Admin.Advertised) {
		c.Admin.Advertised = net.JoinHostPort(trimBrackets(c.Admin.Advertised), port)
	}
	if c.Snapshot.KeepEntries < 0 {
		c.Snapshot.KeepEntries = int64(min(c.Snapshot.ThresholdEntries/10, 5000))
		c.origins["snapshot.keep_entries"] = "from snapshot.threshold_entries"
	}
}

const defaultRaftListen = "127.0.0.1:9192"

func isLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// IsLoopbackAddr reports whether only this machine reaches host:port.
func IsLoopbackAddr(addr string) bool {
	host, _, _ := net.SplitHostPort(addr) // empty after an error
	return isLoopback(host)
}

// HasRaftAddr reports whether the settings give the node a fixed address for other nodes, and do not leave the default.
func (c *Config) HasRaftAddr() bool {
	return len(c.Cluster.Peers) > 0 || (c.Raft.Listen != defaultRaftListen && !wantsFreePort(c.Raft.Listen))
}

// isWildcard reports whether host means every address of this machine.
func isWildcard(host string) bool {
	if host == "" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsUnspecified()
}

func hasPort(addr string) bool {
	_, _, err := net.SplitHostPort(addr)
	return err == nil
}

func trimBrackets(host string) string {
	if len(host) > 1 && host[0] == '[' && host[len(host)-1] == ']' {
		return host[1 : len(host)-1]
	}
	return host
}

// HasPeers reports whether cluster.peers names another node.
func (c *Config) HasPeers() bool {
	return slices.ContainsFunc(c.Cluster.Peers, func(p Peer) bool { return p.ID != c.Node.ID })
}
