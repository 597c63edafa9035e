package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the features in the answer to ApiVersions.

const (
	// transactionVersion is the feature whose version 2 gives clients a new epoch for each transaction (KIP-890).
	transactionVersion = "transaction.version"
	// metadataVersion is the feature from which tools learn the release of a cluster. Nothing else depends on it.
	metadataVersion = "metadata.version"
	// Release is the release of Kafka that Chronik follows, in the form of metadata.version, and releaseLevel its
	// number. Older tools look for it in the setting inter.broker.protocol.version.
	Release      = "4.4-IV2"
	releaseLevel = 33
	// featuresEpoch is above the 0 of an older node that omits transaction.version, because Java's client keeps the
	// features with the highest epoch.
	featuresEpoch = 1
)

// announceFeatures adds the levels that this node supports, and those that hold in the cluster. They depend on no
// state, so the first client of a cluster sees the same as all later ones.
func announceFeatures(resp *kmsg.ApiVersionsResponse) {
	add := func(name string, lowest, level int16) {
		if resp.Version < 4 { // older clients cannot read a feature whose least version is 0
			lowest = max(lowest, 1)
		}
		resp.SupportedFeatures = append(resp.SupportedFeatures,
			kmsg.ApiVersionsResponseSupportedFeature{Name: name, MinVersion: lowest, MaxVersion: level})
		resp.FinalizedFeatures = append(resp.FinalizedFeatures,
			kmsg.ApiVersionsResponseFinalizedFeature{Name: name, MinVersionLevel: level, MaxVersionLevel: level})
	}

	add(metadataVersion, releaseLevel, releaseLevel)
	// These show operators which kinds of groups are on. Clients go by the list of APIs.
	add("group.version", 0, 1)
	add("share.version", 0, 2)
	add("streams.version", 0, 1)
	add(transactionVersion, 0, 2)
	resp.FinalizedFeaturesEpoch = featuresEpoch
}
