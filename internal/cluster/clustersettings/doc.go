// Package clustersettings compares the files of all nodes, and stores the cluster settings in the metadata (decision
// 68). Package config has the rules by which values are chosen, and metadata.Image.ClusterSettings returns the result.
//
//	nothing is stored yet   each node uses config.Safest of the files that it knows, and stores that once it knows all
//	values are stored       a value changes when all nodes respond, and their files name the same new one
//
// A file changes only with a restart. So each node compares at its start, when another node connects, and when the
// nodes or the cluster version change. No leader is needed, because the metadata ignores an outdated proposal.
package clustersettings
