package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

// examples has at least one line for each command. exampleOrder in test/suites/cli names the commands whose examples a test
// runs on the cluster of 'chronik dev'.
const examples = `chronik dev --nodes 3
chronik dev --base-port 0 --json
chronik dev run -- pytest
chronik dev run --nodes 1 -- go test ./...
chronik dev run --apply chronik.yaml -- npm test
chronik dev ps
chronik user create admin --superuser --local /var/lib/chronik --out admin.properties
chronik user create billing --print librdkafka --out billing.properties
chronik user create prometheus --print password --out prometheus.password
chronik user import /var/lib/kafka/__cluster_metadata-0 --exclude admin --dry-run
chronik user list
chronik user password billing --out billing.properties
chronik user password billing --password-file new-password
chronik user alter alice --superuser=false
chronik user sessions
chronik user disconnect billing
chronik user delete billing
chronik security check --since 1h
chronik security token token.txt
chronik topic create orders --partitions 3 --config retention.ms=1d
chronik topic list -o wide
echo '42;paid' | chronik produce orders --key-separator ';'
echo '{"key":"42","value":null}' | chronik produce orders --input json
printf '43\n44\n' | chronik produce orders --transactional-id payments
chronik consume orders --from-beginning --exit-at-end --format '%k %v'
chronik consume orders --newest-first --where 'key = c-7' --max 10
chronik consume orders --group billing --max 1
chronik topic describe orders
chronik topic compact prices --wait
chronik topic erasures --topic orders
chronik topic alter orders --partitions 6 --config retention.ms=7d
chronik topic alter orders --replication-factor 3
chronik verify orders
chronik cluster status
chronik cluster health --wait 1m
chronik status
chronik status -o wide
chronik health --wait 1m
chronik probe
chronik probe --listen :9392
chronik group list
chronik group describe billing
chronik group describe billing --members
chronik group reset billing --topic orders --to 2h --dry-run
chronik group reset billing --topic orders --shift-by -1
chronik group skip billing --topic orders --partition 2 --dry-run
chronik group skip billing --topic orders --partition 2 --offset 812 --pass-over 7 --copy-to orders.failed --wait 10m
chronik group delete billing
chronik group delete --match 'job-*' --dry-run
chronik group delete-offsets billing --topic old-orders --dry-run
chronik group alter jobs --config share.auto.offset.reset=earliest
chronik group settings jobs
chronik group dead-letters jobs
chronik group redrive jobs 0:17 0:18
chronik group redrive jobs --all --dry-run
chronik group dismiss jobs 0:19
chronik txn list
chronik txn describe payments
chronik txn abort payments
chronik acl mode audit
chronik acl create --user billing --consume orders --group billing
chronik acl create --user shop --produce shop- --prefix
chronik acl create --user auditor --operation Describe --topic '*'
chronik acl list --user billing
chronik acl explain --user billing --produce orders
chronik acl denied
chronik acl delete --user billing --consume orders
chronik clients --sort in --watch
chronik clients --topic orders
chronik clients --request OffsetCommit --limit 3 --details
chronik quota set --user billing --consume 10MB
chronik quota set --client-id '*' --produce 50MB
chronik quota set --ip 10.0.0.7 --connections 20
chronik quota list
chronik quota delete --user billing
chronik backup status
chronik backup list
chronik backup list orders --from file:///backup/chronik
chronik backup now orders
chronik backup restore orders --as orders-restored --dry-run
chronik backup restore orders --at 'yesterday 14:45' --as orders-1445
chronik backup restore orders --tiered
chronik backup restore --from file:///backup/chronik --data-dir /var/lib/chronik --node-id 1 --dry-run
chronik backup verify
chronik backup verify orders --all
chronik backup forget orders --dry-run
chronik backup forget --cluster 3fJk2mQ0TZ6x1bV9cLr8Aw
chronik snapshot create orders
chronik snapshot list orders
chronik backup drill
chronik backup drill --at 14:45 --keep
chronik snapshot describe orders-0 --from file:///backup/chronik
chronik snapshot download orders-0 --from file:///backup/chronik --to orders-0
chronik cluster rebalance --dry-run
chronik cluster settings
chronik cluster speed-up --for 10m
chronik cluster speed-up --cancel
chronik cluster accept-loss --dry-run
chronik bench produce orders --seconds 2
chronik topic clone orders orders-test
chronik topic empty orders --dry-run
chronik topic delete orders
chronik dev move-leader --topic orders --partition 0 --to 2
chronik dev move-coordinator --group billing
chronik dev slow-down 3 --delay 50ms
chronik dev cut-off 3
chronik dev freeze --topic orders
chronik dev fail-next --request Produce --error NOT_ENOUGH_REPLICAS --count 2
chronik dev assert-fired --wait 30s
chronik dev heal
chronik dev reset
chronik dev kill 3
chronik dev wipe 3
chronik dev restart 3
chronik cluster maintenance 2
chronik cluster maintenance 2 --cancel
chronik cluster may-stop 2 --wait 10m
chronik cluster may-stop 2 --destroy --wait 1h
chronik cluster drain 4 --dry-run
chronik cluster drain 4
chronik cluster decommission 4 --dry-run
chronik cluster decommission 4
chronik cluster readmit 4
chronik cluster recover --data-dir /var/lib/chronik --dry-run
chronik cluster resume-retention --dry-run
chronik cluster confirm moved --data-dir /var/lib/chronik
chronik cluster confirm restored
chronik cluster upgrade hold
chronik cluster upgrade status
chronik cluster upgrade finalize --dry-run
chronik config print --set log.level=debug
chronik config check --data-dir data/new
chronik config reference
chronik mirror create old --from kafka1:9092,kafka2:9092 --exclude 'tmp-*' --dry-run
chronik mirror create old --from kafka1:9092,kafka2:9092 --exclude 'tmp-*'
chronik mirror status old
chronik mirror status old orders
chronik mirror verify old orders
chronik mirror check old
chronik mirror check old orders --step consumers
chronik mirror promote old orders
chronik mirror promote old --all --if-ready
chronik mirror promote old orders --keep-source 7d
chronik mirror revert old orders
chronik mirror failover old --all
chronik mirror forward old on
chronik mirror pause old --all
chronik mirror resume old --all
chronik mirror recopy old carts
chronik mirror alter old --max-rate 20MB
chronik mirror delete old
chronik schema register orders-value order.avsc
chronik schema register invoices-value invoice.proto --reference shop/money.proto=money:1
chronik schema check orders-value order.avsc
chronik schema list --registry http://127.0.0.1:8081
chronik schema describe orders-value --version 1 --text
chronik schema describe 7
chronik schema compatibility
chronik schema compatibility orders-value --set FULL_TRANSITIVE
chronik schema mode --set READONLY
chronik schema delete orders-value --version 2
chronik schema verify --against http://old:8081
chronik schema takeover
chronik schema import --from https://old:8081 --from-client old.properties
chronik apply -f chronik.yaml --dry-run
chronik apply -f chronik.yaml
chronik apply -f chronik.yaml --prune=settings,acls --yes
chronik export
chronik export --only topics,schemas
chronik cert ca --out ca
chronik cert node --ca ca --node-id 1 --advertised-addr kafka-1.example.com --out node-1
chronik cert client billing --ca ca --out billing
chronik cert describe node-1/node.crt
chronik cert revoke billing/client.pem
chronik start --data-dir data --kafka-addr 127.0.0.1:9092
chronik start --kafka-addr 127.0.0.1:0 --raft-addr 127.0.0.1:0 --admin-addr 127.0.0.1:0
chronik cluster init --local /var/lib/chronik
chronik cluster init --admin 127.0.0.1:9292
chronik format --join --config chronik.toml
chronik ready --data-dir data --wait 1m
chronik advertise 127.0.0.1:32768 --admin 127.0.0.1:32770
chronik stay-stopped 2 3
chronik demo
chronik bench limit --seconds 1
chronik bench compact --bytes 100MB --distinct 0.01
chronik bench mirror --from kafka1:9092 --seconds 5
chronik bench tier --bytes 400MB --segment-bytes 4MiB
chronik bench snapshot --only stall
chronik debug bundle
chronik debug bundle report.zip --admin 127.0.0.1:9292
chronik debug log-level debug --node 2 --for 5m
chronik debug log-level reset
chronik debug raftlog data/raftlog/00000001.log
chronik debug segment 00000000000000000000.seg
chronik debug snapshot checkpoint
source <(chronik completion bash)
chronik version`

// rootExample is a first session.
const rootExample = `  chronik dev
  echo hello | chronik produce greetings
  chronik consume greetings --from-beginning --exit-at-end
  chronik status`

// nounExamples is the number of commands that lend their first example to their noun.
const nounExamples = 3

// addExamples adds each example to the help of the command that it runs. A command may also bring its own.
func addExamples(root *cobra.Command) {
	root.Example = rootExample
	for line := range strings.SplitSeq(examples, "\n") {
		_, args, _ := strings.Cut(line, "chronik ")
		if c, _, err := root.Find(strings.Fields(args)); err == nil {
			c.Example = strings.TrimPrefix(c.Example+"\n  "+line, "\n")
		}
	}
	addNounExamples(root)
}

func addNounExamples(c *cobra.Command) {
	var lines []string
	for _, sub := range visible(c) {
		addNounExamples(sub)
		if line, _, _ := strings.Cut(sub.Example, "\n"); len(lines) < nounExamples {
			lines = append(lines, line)
		}
	}
	if c.Example == "" {
		c.Example = strings.Join(lines, "\n")
	}
}
