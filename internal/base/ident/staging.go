package ident

import "strings"

// stagingPrefix begins the id of a staging cluster (decision 65). Its 8 characters are 6 whole bytes of base64, so the
// id is still a UUID for Kafka.
const stagingPrefix = "staging-"

// StagingID returns the id of a staging cluster that ends like a random cluster id.
func StagingID(random string) string {
	return stagingPrefix + random[min(len(stagingPrefix), len(random)):]
}

// IsStaging reports whether a cluster id is that of a staging cluster.
func IsStaging(cluster string) bool { return strings.HasPrefix(cluster, stagingPrefix) }
