package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

// examples has an example for each command, by its path. exampleOrder in test/cli names those that a test runs on the
// cluster of 'chronik dev'.
var examples = []struct{ command, text string }{
	{"dev", "chronik dev --nodes 3"},
	{"dev ps", "chronik dev ps"},
	{
		"user create", "chronik user create admin --superuser --local /var/lib/chronik\nchronik user create billing " +
			"--print java",
	},
	{"user list", "chronik user list"},
	{"user password", "chronik user password billing --password-file new-password"},
	{"user alter", "chronik user alter alice --superuser=false"},
	{"user disconnect", "chronik user disconnect billing"},
	{"user delete", "chronik user delete billing"},
	{"security check", "chronik security check --since 1h"},
	{"topic create", "chronik topic create orders --partitions 3 --config retention.ms=1d"},
	{"topic list", "chronik topic list -o wide"},
	{
		"produce", "echo '42;paid' | chronik produce orders --key-separator ';'\necho " +
			"'{\"key\":\"42\",\"value\":null}' | chronik produce orders --input json\nprintf '43\\n44\\n' | chronik " +
			"produce orders --transactional-id payments",
	},
	{
		"consume", "chronik consume orders --from-beginning --exit-at-end --format '%k %v'\nchronik consume orders " +
			"--group billing --max 1",
	},
	{"topic describe", "chronik topic describe orders"},
	{"topic compact", "chronik topic compact prices --wait"},
	{
		"topic alter", "chronik topic alter orders --partitions 6 --config retention.ms=7d\nchronik topic alter " +
			"orders --replication-factor 3",
	},
	{"verify", "chronik verify orders"},
	{"status", "chronik status\nchronik status -o wide"},
	{"health", "chronik health --wait 1m"},
	{"group list", "chronik group list"},
	{"group describe", "chronik group describe billing\nchronik group describe billing --members"},
	{
		"group reset", "chronik group reset billing --topic orders --to 2h --dry-run\nchronik group reset billing " +
			"--topic orders --shift-by -1",
	},
	{"group delete", "chronik group delete billing"},
	{"group alter", "chronik group alter jobs --config share.auto.offset.reset=earliest"},
	{"group settings", "chronik group settings jobs"},
	{"txn list", "chronik txn list"},
	{"txn describe", "chronik txn describe payments"},
	{"txn abort", "chronik txn abort payments"},
	{"acl mode", "chronik acl mode audit"},
	{
		"acl add", "chronik acl add --user billing --consume orders --group billing\nchronik acl add --user shop " +
			"--produce shop- --prefix",
	},
	{"acl list", "chronik acl list --user billing"},
	{"acl explain", "chronik acl explain --user billing --produce orders"},
	{"acl denied", "chronik acl denied"},
	{"acl remove", "chronik acl remove --user billing --consume orders"},
	{
		"quota set", "chronik quota set --user billing --consume 10MB\nchronik quota set --client-id '*' --produce " +
			"50MB\nchronik quota set --ip 10.0.0.7 --connections 20",
	},
	{"quota list", "chronik quota list"},
	{"quota remove", "chronik quota remove --user billing"},
	{"snapshot create", "chronik snapshot create orders"},
	{"snapshot list", "chronik snapshot list orders"},
	{"snapshot forget", "chronik snapshot forget orders"},
	{"snapshot show", "chronik snapshot show orders-0 --from file:///backup/chronik"},
	{"snapshot verify", "chronik snapshot verify --from file:///backup/chronik"},
	{"snapshot download", "chronik snapshot download orders-0 --from file:///backup/chronik --to orders-0"},
	{"cluster rebalance", "chronik cluster rebalance --dry-run"},
	{"bench produce", "chronik bench produce orders --seconds 2"},
	{"topic clone", "chronik topic clone orders orders-test"},
	{"topic delete", "chronik topic delete orders"},
	{"dev kill", "chronik dev kill 3"},
	{"dev wipe", "chronik dev wipe 3"},
	{"dev restart", "chronik dev restart 3"},
	{"cluster drain", "chronik cluster drain 4 --dry-run\nchronik cluster drain 4"},
	{"cluster remove-node", "chronik cluster remove-node 4"},
	{"cluster recover", "chronik cluster recover --data-dir /var/lib/chronik --dry-run"},
	{"cluster release", "chronik cluster release --dry-run"},
	{"restore", "chronik restore --from file:///backup/chronik --data-dir /var/lib/chronik --node-id 1 --dry-run"},
	{
		"topic restore", "chronik topic restore orders --at last --as orders-restored --dry-run\n" +
			"chronik topic restore orders --at last\n" +
			"chronik topic restore orders --at '2026-12-22 14:29' --as orders-1429",
	},
	{"config print", "chronik config print --set log.level=debug"},
	{"config check", "chronik config check --data-dir data/new"},
	{"config reference", "chronik config reference"},
	{
		"mirror create", "chronik mirror create old --from kafka1:9092,kafka2:9092 --exclude 'tmp-*' --dry-run\n" +
			"chronik mirror create old --from kafka1:9092,kafka2:9092 --exclude 'tmp-*'",
	},
	{"mirror status", "chronik mirror status old\nchronik mirror status old orders"},
	{"mirror verify", "chronik mirror verify old orders"},
	{"mirror promote", "chronik mirror promote old orders --close-source"},
	{"mirror failover", "chronik mirror failover old --all"},
	{"mirror forward", "chronik mirror forward old on"},
	{"mirror pause", "chronik mirror pause old --all"},
	{"mirror resume", "chronik mirror resume old --all"},
	{"mirror recopy", "chronik mirror recopy old carts"},
	{"mirror alter", "chronik mirror alter old --max-rate 20MB"},
	{"mirror delete", "chronik mirror delete old"},
	{
		"schema register", "chronik schema register orders-value order.avsc\nchronik schema register invoices-value " +
			"invoice.proto --reference shop/money.proto=money:1",
	},
	{"schema check", "chronik schema check orders-value order.avsc"},
	{"schema list", "chronik schema list --registry http://127.0.0.1:8081"},
	{"schema show", "chronik schema show orders-value --version 1 --text\nchronik schema show 7"},
	{"schema level", "chronik schema level\nchronik schema level orders-value --set FULL_TRANSITIVE"},
	{"schema mode", "chronik schema mode --set READONLY"},
	{"schema delete", "chronik schema delete orders-value --version 2"},
	{"schema verify", "chronik schema verify --against http://old:8081"},
	{"schema takeover", "chronik schema takeover"},
	{"schema import", "chronik schema import --from https://old:8081 --from-client old.properties"},
	{"cert ca", "chronik cert ca --out ca"},
	{"cert node", "chronik cert node --ca ca --node-id 1 --advertised-addr kafka-1.example.com --out node-1"},
	{"cert client", "chronik cert client billing --ca ca --out billing"},
	{"cert show", "chronik cert show node-1/node.crt"},
	{"cert revoke", "chronik cert revoke billing/client.pem"},
	{"start", "chronik start --data-dir data --kafka-addr 127.0.0.1:9092"},
	{"demo", "chronik demo"},
	{"bench limit", "chronik bench limit --seconds 1"},
	{"bench compact", "chronik bench compact --bytes 100MB --distinct 0.01"},
	{"bench mirror", "chronik bench mirror --from kafka1:9092 --seconds 5"},
	{"bench tier", "chronik bench tier --bytes 400MB --segment-bytes 4MiB"},
	{"bench snapshot", "chronik bench snapshot --only stall"},
	{"debug raftlog", "chronik debug raftlog data/raftlog/00000001.log"},
	{"debug segment", "chronik debug segment 00000000000000000000.seg"},
	{"debug snapshot", "chronik debug snapshot checkpoint"},
	{"completion", "source <(chronik completion bash)"},
	{"version", "chronik version"},
}

// addExamples adds the examples to the help of the commands.
func addExamples(root *cobra.Command) {
	for _, e := range examples {
		if c, _, err := root.Find(strings.Fields(e.command)); err == nil {
			c.Example = "  " + strings.ReplaceAll(e.text, "\n", "\n  ")
		}
	}
}
