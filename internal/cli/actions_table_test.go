//go:build integration

package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// action is a row of the table of all that changes a cluster. actions_test.go carries the rows out.
type action struct {
	// op is the operation of the admin API, or nil. request is its path with the query.
	op      adminapi.AnyRequest
	request string
	// line is the command line, or "". commands are further commands that make the same request.
	line     string
	commands []string

	// scene starts the cluster. The default is withGroup.
	scene func(*testing.T) *operator
	// outdates makes a preview wrong, and leaves the action possible.
	outdates func(*operator)
	// moves changes the cluster so that an action without its preview would do more. The preview still holds.
	moves func(*operator)
	// want is a line of operator.state after the action. With "no ", the state has no line that begins with the rest.
	// It may end in "…". It is "" if the action leaves no state that a second one could change.
	want string
}

var actions = []action{
	{
		op: adminapi.CreateTopic{}, request: "/v1/topics?topic=bills&partitions=3",
		line: "topic create bills --partitions 3", want: "topic bills: 3 partitions, 0 records",
	},
	{
		op: adminapi.AlterTopic{}, request: "/v1/topics/orders/settings?config=retention.ms=3600000",
		line: "topic alter orders --config retention.ms=1h", outdates: createAgain, want: "setting retention.ms=3600000",
	},
	{
		op: adminapi.AddPartitions{}, request: "/v1/topics/orders/partitions?partitions=3",
		line: "topic alter orders --partitions 3", outdates: createAgain, want: "topic orders: 3 partitions, 5 records",
	},
	{
		op: adminapi.EmptyTopic{}, request: "/v1/topics/orders/empty", line: "topic empty orders",
		outdates: createAgain, moves: produceTwo, want: "topic orders: 2 partitions, 2 records",
	},
	{
		line:     "topic delete-records orders --before latest",
		outdates: createAgain, moves: produceTwo, want: "topic orders: 2 partitions, 2 records",
	},
	{
		op: adminapi.DeleteTopic{}, request: "/v1/topics/orders/delete", line: "topic delete orders",
		outdates: createAgain, want: "no topic orders",
	},
	{
		op: adminapi.CompactTopic{}, request: "/v1/topics/prices/compact", line: "topic compact prices",
		scene:    withCommands("topic create prices --config cleanup.policy=compact"),
		outdates: running("topic delete prices", "topic create prices --config cleanup.policy=compact"),
	},
	{
		line:     "apply -f testdata/one-hour.yaml",
		outdates: running("topic alter orders --config retention.ms=2h"), want: "setting retention.ms=3600000",
	},
	{line: "schema delete prices", scene: withSubject, outdates: func(o *operator) { o.register(`"long"`) }},

	{
		op: adminapi.ResetOffsets{}, request: "/v1/groups/reset?group=billing&topic=orders&to=latest",
		line:     "group reset billing --topic orders --to latest",
		outdates: commitOne, moves: produceTwo, want: "group billing: orders-0 at 5",
	},
	{
		op: adminapi.ResetAllOffsets{}, request: "/v1/groups/reset-all?group=billing&shift_by=1",
		line: "group reset billing --all-topics --shift-by 1", outdates: commitOne, want: "group billing: orders-0 at 3",
	},
	{
		op:       adminapi.SkipRecord{},
		request:  "/v1/groups/skip?group=billing&topic=orders&partition=0&offset=3&pass_over=0",
		line:     "group skip billing --topic orders --partition 0 --offset 3",
		scene:    withCommands("group reset billing --topic orders --partition 0 --to 3"),
		outdates: replaceRecords, moves: produceTwo, want: "group billing: orders-0 at 4",
	},
	{
		op: adminapi.SendRecordAgain{}, request: "/v1/topics/orders/records/again?partition=0&offset=1",
		want: "topic orders: 2 partitions, 6 records",
	},
	{
		op: adminapi.DeleteGroup{}, request: "/v1/groups/delete?group=billing", line: "group delete billing",
		outdates: commitOne, want: "no group billing",
	},
	{
		op: adminapi.DeleteOffsets{}, request: "/v1/groups/delete-offsets?group=billing&topic=orders",
		line: "group delete-offsets billing --topic orders", outdates: commitOne, want: "no group billing: orders",
	},
	{
		op: adminapi.AlterGroup{}, request: "/v1/groups/settings?group=jobs&delete_config=share.delivery.delay.ms",
		line: "group alter jobs --delete-config share.delivery.delay.ms",
		scene: withCommands("group alter jobs --config share.delivery.delay.ms=1h",
			"group reset jobs --topic orders --create --share --to earliest"),
		outdates: running("group alter jobs --config share.delivery.delay.ms=2h"),
		want:     "no setting share.delivery.delay.ms",
	},
	{
		op: adminapi.RetryDeadLetters{}, request: "/v1/groups/retry?group=jobs&all=true", line: "group redrive jobs --all",
		scene: withRejected, outdates: running("group dismiss jobs 0:0"), moves: rejectOne,
		want: "topic orders: 2 partitions, 10 records",
	},
	{
		line: "group dismiss jobs --all", scene: withRejected, outdates: running("group dismiss jobs 0:0"),
		moves: rejectOne, want: "dead letters: 0:5",
	},
	{
		op: adminapi.AbortTransaction{}, request: "/v1/transactions/abort?transactional_id=pay", line: "txn abort pay",
		scene: withTransaction, want: "no transaction pay",
	},

	{
		op: adminapi.CreateUser{}, request: "/v1/users?user=bert", commands: []string{"user create", "user import"},
		scene: withACL, want: "user bert",
	},
	{
		op: adminapi.DeleteUser{}, request: "/v1/users/anna/delete", line: "user delete anna", scene: withACL,
		outdates: running("acl create --user anna --produce bills"), want: "no user anna",
	},
	{op: adminapi.SetPassword{}, request: "/v1/users/anna/password", commands: []string{"user password"}, scene: withUser},
	{
		op: adminapi.DisconnectUser{}, request: "/v1/users/anna/disconnect", commands: []string{"user disconnect"},
		scene: withACL,
	},
	{
		op: adminapi.CreateACLs{}, request: "/v1/acls?user=anna&right=Read:Topic:orders",
		commands: []string{"acl create"}, scene: withUser, want: "acl: …",
	},
	{
		op: adminapi.RemoveACLs{}, request: "/v1/acls/remove?user=anna&right=Read:Topic:orders",
		commands: []string{"acl delete"}, scene: withACL, want: "no acl",
	},
	{
		op: adminapi.SetQuota{}, request: "/v1/quotas?user=anna&produce=1MB", line: "quota set --user anna --produce 1MB",
		commands: []string{"quota delete"}, want: "quotas: 1",
	},

	{
		op: adminapi.CloneTopic{}, request: "/v1/topics/orders/clone?as=copy&wait=true", commands: []string{"topic clone"},
		scene: withBackup, outdates: createAgain, want: "topic copy: 2 partitions, 5 records",
	},
	{
		op: adminapi.RestoreTopic{}, request: "/v1/topics/orders/restore?at=last&as=copy&wait=true", scene: withBackup,
		want: "topic copy: 2 partitions, 5 records",
	},
	{
		op: adminapi.RestoreTopicExactly{}, request: "/v1/backup/topics/orders/restore?as=copy&wait=true",
		commands: []string{"backup restore"},
		scene:    withBackup, want: "topic copy: 2 partitions, 5 records",
	},
	{
		op: adminapi.ForgetTopic{}, request: "/v1/snapshots/forget?topic=orders", commands: []string{"backup forget"},
		scene: withBackup,
	},
	{op: adminapi.TakeCheckpoints{}, request: "/v1/snapshots", commands: []string{"snapshot create", "backup now"}},
	{
		op: adminapi.ReportDrill{}, request: "/v1/backup/drills?restore_ms=5", commands: []string{"backup drill"},
		scene: withBackup,
	},
	{
		op: adminapi.ReportDamage{}, request: "/v1/backup/damage?problem=torn", commands: []string{"backup verify"},
		scene: withBackup,
	},

	{
		op: adminapi.SetReplication{}, request: "/v1/topics/orders/replication?factor=2", scene: withTwoNodes,
		outdates: running("topic alter orders --partitions 3"), want: "replicas of orders: 2",
	},
	{
		op: adminapi.DrainNode{}, request: "/v1/cluster/nodes/2/drain", commands: []string{"cluster drain"},
		scene: withTwoNodes, outdates: running("topic alter orders --partitions 6"),
	},
	{
		op: adminapi.SetMaintenance{}, request: "/v1/cluster/nodes/2/maintenance?cancel=true", scene: withTwoNodes,
		commands: []string{"cluster maintenance"},
	},
	{op: adminapi.Rebalance{}, request: "/v1/cluster/rebalance", commands: []string{"cluster rebalance"}},
	{op: adminapi.SpeedUp{}, request: "/v1/cluster/speed-up", commands: []string{"cluster speed-up"}},
	{op: adminapi.AcceptLoss{}, request: "/v1/cluster/accept-loss", commands: []string{"cluster accept-loss"}},
	{op: adminapi.ReleaseTopics{}, request: "/v1/cluster/release?all=true", commands: []string{"cluster resume-retention"}},
	{op: adminapi.ConfirmMoved{}, request: "/v1/cluster/confirm-moved", commands: []string{"cluster confirm moved"}},
	{
		op: adminapi.ConfirmRestored{}, request: "/v1/cluster/confirm-restored",
		commands: []string{"cluster confirm restored"},
	},
	{op: adminapi.HoldUpgrade{}, request: "/v1/cluster/upgrade/hold", commands: []string{"cluster upgrade hold"}},
	{
		op: adminapi.FinalizeUpgrade{}, request: "/v1/cluster/upgrade/finalize",
		commands: []string{"cluster upgrade finalize"},
	},
	{op: adminapi.InitCluster{}, request: "/v1/cluster/init", commands: []string{"cluster init"}},

	{
		op: adminapi.CreateMirror{}, request: "/v1/mirrors/n?topics=bills&from=SOURCE", commands: []string{"mirror create"},
		scene: withMirror(), want: "mirror n: bills live",
	},
	{
		op: adminapi.AlterMirror{}, request: "/v1/mirrors/m/alter?topics=*", commands: []string{"mirror alter"},
		scene: withMirror(), want: "mirror m: bills live",
	},
	{
		op: adminapi.PauseMirror{}, request: "/v1/mirrors/m/pause?all=true", commands: []string{"mirror pause"},
		scene: withMirror(), outdates: mirrorBills, want: "mirror m: bills paused",
	},
	{
		op: adminapi.ResumeMirror{}, request: "/v1/mirrors/m/resume?all=true", commands: []string{"mirror resume"},
		scene: withMirror("mirror pause m --all"), want: "mirror m: orders live",
	},
	{
		op: adminapi.PromoteMirror{}, request: "/v1/mirrors/m/promote?topic=orders", line: "mirror promote m orders",
		scene: withMirror(), want: "mirror m: orders promoted",
	},
	{
		op: adminapi.PromoteKeepingSource{}, request: "/v1/mirrors/m/promote/keep-source?topic=orders&keep_seconds=600",
		scene: withMirror(), want: "mirror m: orders promoted",
	},
	{
		op: adminapi.RevertMirror{}, request: "/v1/mirrors/m/revert?topic=orders", commands: []string{"mirror revert"},
		scene: withMirror("mirror promote m orders --keep-source 1h"), want: "mirror m: orders reverted",
	},
	{
		op: adminapi.FailOverMirror{}, request: "/v1/mirrors/m/failover?topic=orders&accept_loss=true",
		line: "mirror failover m orders --accept-loss", scene: withMirror(), want: "mirror m: orders failed over",
	},
	{
		op: adminapi.RecopyMirror{}, request: "/v1/mirrors/m/recopy?topic=orders", line: "mirror recopy m orders",
		scene: withMirror(), want: "mirror m: orders live",
	},
	{
		op: adminapi.DeleteMirror{}, request: "/v1/mirrors/m/delete?accept_loss=true", line: "mirror delete m --accept-loss",
		scene: withMirror(), outdates: mirrorBills, want: "no mirror m",
	},
}

// withoutRow has the other operations and commands that change a cluster, with the reason why they need no row.
var withoutRow = map[string]string{
	"SendRecord":   "TestSendWithATicketWritesOnce binds and repeats it",
	"produce":      "it has no preview, and TestUnknownOutcomeIsNoRefusal loses its answers",
	"EraseRecords": "its body has the keys, and TestErase binds it to its dry run", "topic erase": "it sends EraseRecords",
	"consume": "it commits what it has printed",

	"CompareBatch": "it reports a fact", "Complain": "it reports a fact",
	"verify": "it sends CompareBatch", "probe": "it sends Complain, and writes only to its own topic",

	"RemoveNode": "it is refused while the node has a replica", "cluster decommission": "it drains, and sends RemoveNode",
	"cluster recover": "it changes only the files of a stopped node",

	"user alter": setsItsArguments, "acl mode": setsItsArguments, "cert revoke": setsItsArguments,
	"schema register": setsItsArguments, "schema import": setsItsArguments, "schema takeover": setsItsArguments,
	"schema compatibility": setsItsArguments, "schema mode": setsItsArguments, "mirror forward": setsItsArguments,
	"ReadmitNode": setsItsArguments, "cluster readmit": setsItsArguments,
	"SetLogLevel": setsItsArguments, "debug log-level": setsItsArguments,
}

const setsItsArguments = "it sets the value in its arguments, whatever the present one is"

// harmless has the commands that change no cluster, or only one that they have started themselves. A command stands
// for those below it.
var harmless = []string{
	"dev", "demo", "start", "format", "advertise", "profile", "config", "completion", "version", "bench", "export",
	"status", "health", "ready", "clients", "security", "topic list", "topic describe", "topic erasures",
	"txn list", "txn describe", "group list", "group describe", "group settings", "group dead-letters",
	"schema check", "schema list", "schema describe", "schema verify",
	"cluster may-stop", "cluster settings", "cluster upgrade status", "backup list", "backup status",
	"snapshot list", "snapshot describe", "snapshot download", "mirror status", "mirror verify", "mirror check",
	"user list", "user sessions", "acl list", "acl denied", "acl explain", "quota list",
	"cert describe", "cert ca", "cert client", "cert node",
	"debug bundle", "debug raftlog", "debug segment", "debug snapshot",
}

func running(lines ...string) func(*operator) {
	return func(o *operator) {
		o.t.Helper()
		for _, line := range lines {
			o.shows(line)
		}
	}
}

// createAgain replaces orders by a topic that differs only in its id.
func createAgain(o *operator) {
	running("topic delete orders", "topic create orders --partitions 2")(o)
	o.fill("a\nb\nc\nd\ne\n")
}

// replaceRecords gives the offset of the group billing to a new topic orders.
func replaceRecords(o *operator) {
	createAgain(o)
	o.shows("group reset billing --topic orders --partition 0 --create --to 3")
}

func produceTwo(o *operator) { o.fill("x\ny\n") }

func (o *operator) fill(records string) {
	o.t.Helper()
	if out, code := o.run("produce orders --quiet --partition 0", records); code != 0 {
		o.t.Fatal(out)
	}
}

var commitOne = running("group reset billing --topic orders --partition 0 --shift-by 1")

// rejectOne makes one more dead-letter record of the group jobs.
func rejectOne(o *operator) {
	before := len(strings.Fields(o.waiting()))
	o.fill("x\n")
	o.work(1, kgo.AckReject)
	o.await("the record is a dead letter", func() bool { return len(strings.Fields(o.waiting())) > before })
}

// withGroup has the topic orders with five records, of which the group billing has read one.
func withGroup(t *testing.T) *operator { return sceneWith(t, 1, map[string]string{}) }

func sceneWith(t *testing.T, nodes int, settings map[string]string) *operator {
	t.Helper()
	o := emptyScene(t, nodes, settings)
	o.shows("topic create orders --partitions 2 --replication-factor 1")
	o.fill("a\nb\nc\nd\ne\n")
	o.shows("group reset billing --topic orders --partition 0 --create --to 1")
	return o
}

func emptyScene(t *testing.T, nodes int, settings map[string]string) *operator {
	t.Helper()
	proxy := newLossyProxy(t)
	if nodes == 1 {
		settings["kafka.advertised"] = proxy.Addr().String()
	}
	c := inproc.Real(t, testnode.Start).NewCluster("node", nodes, settings)
	proxy.serve(t, c.Addr(1))
	for id := range nodes {
		c.Start(id + 1)
	}

	o := &operator{t: t, kafka: proxy.Addr().String(), admin: c.AdminAddr(1), proxy: proxy}
	o.shows("health --wait 1m")
	return o
}

// withMirror has the mirror m of the topic orders. Its source also has the topic bills.
func withMirror(lines ...string) func(*testing.T) *operator {
	return func(t *testing.T) *operator {
		source, o := emptyScene(t, 1, map[string]string{}), emptyScene(t, 1, map[string]string{})
		running("topic create orders --partitions 1", "topic create bills --partitions 1")(source)
		o.source = source.kafka
		o.shows("mirror create m --topics orders --from " + o.source)
		o.awaitText("mirror status m", api.MirrorStateMirroring)
		running(lines...)(o)
		return o
	}
}

func mirrorBills(o *operator) {
	o.shows("mirror alter m --topics orders,bills")
	o.awaitState("mirror m: bills live")
}

func withCommands(lines ...string) func(*testing.T) *operator {
	return func(t *testing.T) *operator {
		o := withGroup(t)
		running(lines...)(o)
		return o
	}
}

func withSubject(t *testing.T) *operator {
	o := sceneWith(t, 1, map[string]string{"registry.listen": unusedAddress(t)})
	o.register(`"int"`)
	return o
}

func (o *operator) register(schema string) {
	o.t.Helper()
	if out, code := o.run("schema register prices - --format avro", schema); code != 0 {
		o.t.Fatal(out)
	}
}

func withTwoNodes(t *testing.T) *operator { return sceneWith(t, 2, map[string]string{}) }

func withBackup(t *testing.T) *operator {
	o := sceneWith(t, 1, map[string]string{"object_store.url": "file://" + t.TempDir()})
	o.shows("backup now")
	return o
}

// withUser has a node that requires authentication, and the user anna.
func withUser(t *testing.T) *operator {
	o, dir := &operator{t: t, proxy: &lossyProxy{}}, t.TempDir()
	running("cert ca --out "+dir, "cert node --ca "+dir+" --out "+dir+"/node")(o)
	settings := map[string]string{
		"kafka.security": "sasl_ssl", "admin.security": "users", "raft.tls": "required",
		"tls.ca": dir + "/ca.crt", "tls.cert": dir + "/node/node.crt", "tls.key": dir + "/node/node.key",
	}
	o.kafka, o.admin = startNodeWith(t, settings)
	local := " --local " + settings["node.data_dir"]
	o.await("the node has its cluster", func() bool {
		_, code := o.run("user list"+local, "")
		return code == 0
	})

	o.shows("user create admin --superuser --out " + dir + "/admin.properties" + local)
	o.login = dir + "/admin.properties"
	o.shows("user create anna --out " + dir + "/anna.properties")
	return o
}

func withACL(t *testing.T) *operator {
	o := withUser(t)
	o.mustPost("/v1/acls?user=anna&right=Read:Topic:orders", "")
	return o
}

func withTransaction(t *testing.T) *operator {
	o := withGroup(t)
	cl := o.client(kgo.TransactionalID("pay"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testkit.NoErr(t, cl.BeginTransaction())
	testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	return o
}

// withRejected has five dead-letter records of the share group jobs.
func withRejected(t *testing.T) *operator {
	o := withCommands("group reset jobs --topic orders --create --share --to earliest",
		"topic create dlq.jobs --partitions 1 --config errors.deadletterqueue.group.enable=true",
		"group alter jobs --config errors.deadletterqueue.topic.name=dlq.jobs")(t)
	o.work(5, kgo.AckReject)
	o.await("all records are dead letters", func() bool { return o.waiting() == "0:0 0:1 0:2 0:3 0:4" })
	return o
}

func (a *action) name() string {
	if a.op == nil {
		return a.line
	}
	return adminapi.OperationOf(a.op).Name
}
