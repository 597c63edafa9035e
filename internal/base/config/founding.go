package config

import "fmt"

// EmptyDir is what a node does with an empty data directory. It is the value of node.require_format.
type EmptyDir uint8

const (
	// AwaitInit is the default: the node joins a cluster that it finds, and founds one only at an operator's request.
	AwaitInit EmptyDir = iota
	// RequireFormat makes the node refuse the directory until 'chronik format' has prepared it.
	RequireFormat
	// FoundCluster makes the node found a cluster by itself, if it finds none.
	FoundCluster
)

const requireFormatName = "node.require_format"

var emptyDirTexts = [...]string{AwaitInit: "", RequireFormat: "true", FoundCluster: "false"}

func requireFormatSetting() setting {
	return setting{
		name: requireFormatName, kind: kindBool, values: "`true`, `false`",
		doc: "What a node does with an [empty directory](node-recovery.md#an-empty-directory). Without a value, it " +
			"joins its cluster, or waits for `chronik cluster init`. With `true`, it refuses the directory until " +
			"`chronik format` has prepared it. With `false`, it founds a cluster by itself, which is for tests.",
		parse: func(c *Config, text string) error {
			for value, known := range emptyDirTexts {
				if text == known {
					c.Node.EmptyDir = EmptyDir(value)
					return nil
				}
			}
			return fmt.Errorf("want true or false, got %q", text)
		},
		text: func(c *Config) string { return emptyDirTexts[c.Node.EmptyDir] },
	}
}

// FoundByDefault lets a node for tests found its cluster by itself, unless its settings name node.require_format.
// origin says why, in 'chronik config print'.
func (c *Config) FoundByDefault(origin string) {
	if c.origins[requireFormatName] == "" {
		c.Node.EmptyDir, c.origins[requireFormatName] = FoundCluster, origin
	}
}
