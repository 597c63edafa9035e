package metadata

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Error is a refused command. It survives forwarding between nodes: errors.Is
// compares by Name, so a decoded Error still matches its sentinel.
type Error struct {
	// Name is stable across releases.
	Name string `json:"name"`
	// Code is Kafka's error code.
	Code int16 `json:"code"`
	// Message is for people and goes to the client.
	Message string `json:"message,omitempty"`
}

// Error implements error.
func (e *Error) Error() string {
	if e.Message == "" {
		return "metadata: " + e.Name
	}
	return "metadata: " + e.Name + ": " + e.Message
}

// Is matches errors of the same name.
func (e *Error) Is(target error) bool {
	var t *Error
	return errors.As(target, &t) && t.Name == e.Name
}

// with returns a copy of the sentinel with a message.
func (e *Error) with(format string, args ...any) *Error {
	c := *e
	c.Message = fmt.Sprintf(format, args...)
	return &c
}

func sentinel(name string, k *kerr.Error) *Error { return &Error{Name: name, Code: k.Code} }

// Reasons for which Apply refuses a command.
var (
	ErrBadCommand        = sentinel("bad_command", kerr.InvalidRequest)
	ErrNoCluster         = sentinel("no_cluster", kerr.CoordinatorNotAvailable) // before genesis
	ErrClusterExists     = sentinel("cluster_exists", kerr.InvalidRequest)      // a second genesis
	ErrClusterMismatch   = sentinel("cluster_mismatch", kerr.InconsistentClusterID)
	ErrUnknownBroker     = sentinel("unknown_broker", kerr.BrokerIDNotRegistered)
	ErrStaleRegistration = sentinel("stale_registration", kerr.DuplicateBrokerRegistration)
	// its node was removed from the cluster
	ErrRemoved            = sentinel("removed", kerr.DuplicateBrokerRegistration)
	ErrNotUpgraded        = sentinel("not_upgraded", kerr.UnsupportedVersion) // a node has an older release
	ErrBrokerInUse        = sentinel("broker_in_use", kerr.InvalidRequest)    // retire with replicas left
	ErrInvalidTopic       = sentinel("invalid_topic", kerr.InvalidTopicException)
	ErrTopicExists        = sentinel("topic_exists", kerr.TopicAlreadyExists)
	ErrUnknownTopic       = sentinel("unknown_topic", kerr.UnknownTopicOrPartition)
	ErrUnknownTopicID     = sentinel("unknown_topic_id", kerr.UnknownTopicID)
	ErrInvalidPartitions  = sentinel("invalid_partitions", kerr.InvalidPartitions)
	ErrInvalidReplication = sentinel("invalid_replication", kerr.InvalidReplicationFactor)
	ErrInvalidAssignment  = sentinel("invalid_assignment", kerr.InvalidReplicaAssignment)
	ErrInvalidConfig      = sentinel("invalid_config", kerr.InvalidConfig)
	ErrInvalidRequest     = sentinel("invalid_request", kerr.InvalidRequest)
	ErrUnknownRaftGroup   = sentinel("unknown_group", kerr.UnknownTopicOrPartition)
	ErrUnknownReplica     = sentinel("unknown_replica", kerr.ReplicaNotAvailable) // retired or never given
	ErrStaleGeneration    = sentinel("stale_generation", kerr.InvalidUpdateVersion)
	ErrNoMove             = sentinel("no_move", kerr.NoReassignmentInProgress)
	ErrInvalidName        = sentinel("invalid_name", kerr.InvalidRequest)
	ErrUnknownMechanism   = sentinel("unknown_mechanism", kerr.UnsupportedSaslMechanism)
	ErrInvalidVerifier    = sentinel("invalid_verifier", kerr.UnacceptableCredential)
	ErrInvalidACL         = sentinel("invalid_acl", kerr.InvalidRequest)
	ErrTopicForbidden     = sentinel("topic_forbidden", kerr.TopicAuthorizationFailed)
	ErrGroupForbidden     = sentinel("group_forbidden", kerr.GroupAuthorizationFailed)
	ErrClusterForbidden   = sentinel("cluster_forbidden", kerr.ClusterAuthorizationFailed)
	ErrSecurityDisabled   = sentinel("security_disabled", kerr.SecurityDisabled) // ACLs have no effect yet
	// or a password that the user does not have
	ErrUnknownUser      = sentinel("unknown_user", kerr.ResourceNotFound)
	ErrUserExists       = sentinel("user_exists", kerr.DuplicateResource)
	ErrSuperuserExists  = sentinel("superuser_exists", kerr.InvalidRequest) // AlterUsers.First with a superuser
	ErrLastSuperuser    = sentinel("last_superuser", kerr.InvalidRequest)
	ErrTooMany          = sentinel("too_many", kerr.PolicyViolation)
	ErrUnknownMirror    = sentinel("unknown_mirror", kerr.ResourceNotFound)
	ErrMirrorExists     = sentinel("mirror_exists", kerr.DuplicateResource)
	ErrMirrored         = sentinel("mirrored", kerr.PolicyViolation) // only the source may change the topic
	ErrOtherObjectStore = sentinel("other_object_store", kerr.KafkaStorageError)
	ErrProducerIDs      = sentinel("producer_ids_exhausted", kerr.UnknownServerError)
)
