// Package config holds the settings of a node. One table (settings.go) is the source for loading, printing and the
// reference page.
//
// A value has four possible sources. Later ones take precedence:
//
//	default → TOML file → CHRONIK_* environment → flags
//
// Loading is strict. An unknown key, a value of the wrong type and a repeated key are errors that name the file and
// line, the variable or the flag, and the most similar name. Only an unknown variable is just a warning, because other
// programs share the environment. A loaded Config is valid: it has passed Validate, and the values that depend on other
// settings are filled in (kafka.advertised, snapshot.keep_entries, raft.listen in a cluster).
//
// # Ownership
//
// A Config is made once at start, and never changed after TakeFreePorts. The settings of single topics are not here:
// they belong to the metadata group.
//
// So do the cluster settings, which the table marks with ofCluster. A Config has no exported field for them, because
// the value in a node's file need not be in force. Read them with metadata.Image.ClusterSettings.
//
// # Non-goals
//
// Changing a running node. Variables inside values. Secrets: the object store client reads its own from their usual
// places.
package config
