// Package kafkaext declares what Chronik adds to Kafka's protocol: three requests and two tagged fields for redrives,
// one request for deletions, one for erasures, and two tagged fields for passwords.
//
// A node serves the requests on its Kafka listeners, and announces them in ApiVersions. So they have the
// authentication, the ACLs and the versioning of any other request, and a client sees whether a node knows them. All
// versions are flexible. docs/internals/formats/group.md has their fields.
//
// A released version never changes. A new field needs a new version.
package kafkaext

import (
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/api"
)

// The API keys. They are far above Kafka's own, and above those that other brokers have added.
const (
	DescribeRedriveState kmsg.Key = 24_000
	Redrive              kmsg.Key = 24_001
	CopyRedriveState     kmsg.Key = 24_002
	CheckDeletion        kmsg.Key = 24_003
	DescribeErasures     kmsg.Key = 24_004

	// MaxKey is the highest one.
	MaxKey = DescribeErasures
)

// NotesSuffix follows the name of a share group in that of the consumer group with its redrive state. ACLs name that
// group, and its coordinator serves the requests for redrives.
const NotesSuffix = ".retried"

// Empty tagged fields of a partition in the response to an OffsetFetch for all topics.
const (
	// NoteTag marks an offset that only the coordinator may change.
	NoteTag = api.DetailTag + 1
	// TicketTag marks an offset that belongs to a running redrive. It is no position of a reader.
	TicketTag = api.DetailTag + 2
)

// Tagged fields for the rotation of a password.
const (
	// SaltTag has the salt of a credential in the response to DescribeUserScramCredentials.
	SaltTag = api.DetailTag + 3
	// OldUntilTag has the end of the last old password of a user there, in Unix milliseconds as decimal text.
	OldUntilTag = api.DetailTag + 4
)

// Tag returns the value of a tagged field, or nil.
func Tag(tags *kmsg.Tags, want uint32) (found []byte) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == want {
			found = value
		}
	})
	return found
}

// HasTag reports whether a tagged field is present.
func HasTag(tags *kmsg.Tags, want uint32) (found bool) {
	tags.Each(func(tag uint32, _ []byte) { found = found || tag == want })
	return found
}

var requests = map[kmsg.Key]struct {
	name string
	make func() kmsg.Request
}{
	DescribeRedriveState: {"DescribeRedriveState", func() kmsg.Request { return &DescribeRedriveStateRequest{} }},
	Redrive:              {"Redrive", func() kmsg.Request { return &RedriveRequest{} }},
	CopyRedriveState:     {"CopyRedriveState", func() kmsg.Request { return &CopyRedriveStateRequest{} }},
	CheckDeletion:        {"CheckDeletion", func() kmsg.Request { return &CheckDeletionRequest{} }},
	DescribeErasures:     {"DescribeErasures", func() kmsg.Request { return &DescribeErasuresRequest{} }},
}

// RequestForKey is kmsg.RequestForKey with the requests of this package.
func RequestForKey(key int16) kmsg.Request {
	if req := kmsg.RequestForKey(key); req != nil {
		return req
	}
	if own, ok := requests[kmsg.Key(key)]; ok {
		return own.make()
	}
	return nil
}

// NameForKey is kmsg.NameForKey with the requests of this package.
func NameForKey(key int16) string {
	if kmsg.Key(key) > kmsg.MaxKey {
		if own, ok := requests[kmsg.Key(key)]; ok {
			return own.name
		}
	}
	return kmsg.NameForKey(key)
}

// Versions returns the default versions of a franz-go client, with the requests of this package. A client can send
// these only if it has them as its option kgo.MaxVersions.
func Versions() *kversion.Versions {
	versions := kversion.Stable()
	for key, own := range requests {
		versions.SetMaxKeyVersion(key.Int16(), own.make().MaxVersion())
	}
	return versions
}

// Versioned is the version of a message.
type Versioned struct{ Version int16 }

// MaxVersion implements kmsg.Request and kmsg.Response.
func (*Versioned) MaxVersion() int16 { return 0 }

// SetVersion implements kmsg.Request and kmsg.Response.
func (v *Versioned) SetVersion(version int16) { v.Version = version }

// GetVersion implements kmsg.Request and kmsg.Response.
func (v *Versioned) GetVersion() int16 { return v.Version }

// IsFlexible implements kmsg.Request and kmsg.Response.
func (*Versioned) IsFlexible() bool { return true }
