package config

import (
	"errors"
	"strings"
	"testing"

	"chronik/internal/base/hint"
)

func TestBroken(t *testing.T) {
	tests := []struct {
		toml, env, flag string // at most one of each
		msg             string
		hint            string // a part of the hint
	}{
		{
			toml: "[node]\nidd = 1\n",
			msg:  "chronik.toml:2: no such setting node.idd; did you mean node.id?",
			hint: "config print",
		},
		{
			toml: "[cluster]\nnode.id = 1\n",
			msg:  "chronik.toml:2: no such setting cluster.node.id: node.id stands in the section [cluster]",
			hint: "move this line above",
		},
		{
			toml: "[node]\ndata-dir = 'x'\n",
			msg:  "chronik.toml:2: no such setting node.data-dir; did you mean node.data_dir?",
		},
		{
			toml: "[snapshot]\nthreshold_entires = 5\n",
			msg: "chronik.toml:2: no such setting snapshot.threshold_entires; did you mean " +
				"snapshot.threshold_entries?",
		},
		{toml: "nonsense = 1\n", msg: "chronik.toml:1: no such setting nonsense"},
		{toml: "id = 1\n", msg: "chronik.toml:1: no such setting id"},
		{
			toml: "\n\n[snapshots]\n",
			msg:  "chronik.toml:3: no such section [snapshots]; did you mean snapshot?",
			hint: "the sections are node, kafka, raft",
		},
		{toml: "[zzzzzzzzz]\n", msg: "chronik.toml:1: no such section [zzzzzzzzz]"},
		{toml: "[node.id]\n", msg: "chronik.toml:1: no such section [node.id]; did you mean node?"},
		{toml: "[[node]]\nid = 1\n", msg: "chronik.toml:1: [[node]]: no setting is a list of tables"},
		{toml: "[node]\nid = 1\nid = 2\n", msg: "chronik.toml:3: node.id is set in line 2 already"},
		{toml: "[node]\n[kafka]\n[node]\n", msg: "chronik.toml:3: section [node] stands in line 1 already"},
		{
			toml: "node = { id = 1, rock = 'r' }\n",
			msg:  "chronik.toml:1: no such setting node.rock; did you mean node.rack?",
		},
		{
			toml: "[node]\nid = \n",
			msg:  "chronik.toml:2: not TOML: unexpected character U+000A at start of value",
			hint: "must be TOML",
		},
		{
			toml: "[node]\nid\u00a0= 1\n",
			msg:  "chronik.toml:2: not TOML: expected '=' after key",
			hint: "type the spaces again",
		},
		{
			toml: "[node]\nrack = “r”\n",
			msg:  "chronik.toml:2: not TOML: unexpected character U+00E2 'â' at start of value",
			hint: "typographic quotes",
		},
		{
			toml: "[node]\ndata_dir = \"C:\\data\"\n",
			msg:  "chronik.toml:2: not TOML: invalid escape character U+0064 'd'",
			hint: "single quotes",
		},
		{toml: "[node\nid = 1\n", msg: "chronik.toml:1: not TOML: expected ']' to close table name"},
		{
			toml: "[node]\nid = 'one'\n",
			msg:  "chronik.toml:2: node.id: want an integer, got the string \"one\"",
			hint: "node.id is an integer; the default is 1",
		},
		{toml: "[node]\nid = '1'\n", msg: "chronik.toml:2: node.id: want an integer, got the string \"1\""},
		{toml: "[node]\nid = 1.5\n", msg: "chronik.toml:2: node.id: want an integer, got the float 1.5"},
		{toml: "[node]\nid = true\n", msg: "chronik.toml:2: node.id: want an integer, got true"},
		{toml: "[node]\nid = 0\n", msg: "chronik.toml:2: node.id: 0 is outside 1 to 2147483647"},
		{toml: "[node]\nid = -1\n", msg: "chronik.toml:2: node.id: -1 is outside 1 to 2147483647"},
		{toml: "[node]\nid = 2147483648\n", msg: "chronik.toml:2: node.id: 2147483648 is outside 1 to 2147483647"},
		{
			toml: "[node]\nid = 99999999999999999999\n",
			msg:  "chronik.toml:2: node.id: want an integer, got \"99999999999999999999\"",
		},
		{toml: "[node]\nid = [1]\n", msg: "chronik.toml:2: node.id: want an integer, got an array"},
		{toml: "[node]\ndata_dir = 5\n", msg: "chronik.toml:2: node.data_dir: want a string, got the integer 5"},
		{toml: "[node]\ndata_dir = ''\n", msg: "chronik.toml:2: node.data_dir: must not be empty"},
		{toml: "[node]\nrack = 2026-01-01\n", msg: "chronik.toml:2: node.rack: want a string, got a date"},
		{
			toml: "[topic]\nauto_create = 'yes'\n",
			msg:  "chronik.toml:2: topic.auto_create: want true or false, got the string \"yes\"",
		},
		{
			toml: "[topic]\nauto_create = 1\n",
			msg:  "chronik.toml:2: topic.auto_create: want true or false, got the integer 1",
		},
		{
			toml: "[snapshot]\ninterval = 10\n",
			msg:  "chronik.toml:2: snapshot.interval: want a duration such as 100ms, 10s, 1h or 7d, got the integer 10",
			hint: "the default is 1h",
		},
		{
			toml: "[snapshot]\ninterval = 'soon'\n",
			msg:  "chronik.toml:2: snapshot.interval: want a duration such as 100ms, 10s, 1h or 7d, got \"soon\"",
		},
		{toml: "[snapshot]\ninterval = '0s'\n", msg: "chronik.toml:2: snapshot.interval: 0s is outside 1s to 8760h"},
		{
			toml: "[snapshot]\nthreshold_bytes = '64 mega'\n",
			msg: "chronik.toml:2: snapshot.threshold_bytes: want a size such as 512MiB, or a number of bytes, got " +
				"\"64 mega\"",
		},
		{
			toml: "[snapshot]\nthreshold_bytes = '2.5GiB'\n",
			msg: "chronik.toml:2: snapshot.threshold_bytes: want a size with a whole number, such as 1536MiB for " +
				"1.5GiB, got \"2.5GiB\"",
		},
		{
			toml: "[snapshot]\nthreshold_bytes = '-1MiB'\n",
			msg: "chronik.toml:2: snapshot.threshold_bytes: want a size such as 512MiB, or a number of bytes, got " +
				"\"-1MiB\"",
		},
		{
			toml: "[snapshot]\nthreshold_bytes = '99999999TiB'\n",
			msg: "chronik.toml:2: snapshot.threshold_bytes: want a size such as 512MiB, or a number of bytes, got " +
				"\"99999999TiB\"",
		},
		{
			toml: "[snapshot]\nthreshold_bytes = 10\n",
			msg:  "chronik.toml:2: snapshot.threshold_bytes: 10 is outside 1KiB to 1024TiB",
		},
		{
			toml: "[snapshot]\nthreshold_bytes = 1.5\n",
			msg: "chronik.toml:2: snapshot.threshold_bytes: want a size such as 512MiB, or a number of bytes, got " +
				"the float 1.5",
		},
		{
			toml: "[snapshot]\ncompression = 'lz4'\n",
			msg:  "chronik.toml:2: snapshot.compression: \"lz4\" is none of zstd, gzip, none",
		},
		{
			toml: "[snapshot]\nkeep_entries = 'all'\n",
			msg:  "chronik.toml:2: snapshot.keep_entries: want an integer, got the string \"all\"",
		},
		{
			toml: "[log]\nlevel = 'trace'\n",
			msg:  "chronik.toml:2: log.level: \"trace\" is none of debug, info, warn, error",
		},
		{
			toml: "[kafka]\nlisten = '9092'\n",
			msg:  "chronik.toml:2: kafka.listen: want host:port, got \"9092\"",
			hint: "the default is 127.0.0.1:9092",
		},
		{toml: "[kafka]\nlisten = ''\n", msg: "chronik.toml:2: kafka.listen: want host:port, got \"\""},
		{toml: "[kafka]\nlisten = 'a b:0'\n", msg: "chronik.toml:2: kafka.listen: \"a b:0\": \"a b\" is no host name"},
		{
			toml: "[kafka]\nadvertised = 'h:0'\n",
			msg:  "kafka.advertised (chronik.toml:2): \"h:0\": the port must be 1 to 65535",
		},
		{
			toml: "[raft]\nlisten = 'h:0'\n[cluster]\npeers = '2@h:1'\n",
			msg: "raft.listen (chronik.toml:2) is h:0, but the nodes of cluster.peers (chronik.toml:4) must know " +
				"this port, also after a restart",
		},
		{
			toml: "[kafka]\nlisten = 'h:70000'\n",
			msg:  "chronik.toml:2: kafka.listen: \"h:70000\": the port must be 1 to 65535",
		},
		{
			toml: "[kafka]\nlisten = 'PLAINTEXT://h:9092'\n",
			msg:  "chronik.toml:2: kafka.listen: want host:port, got \"PLAINTEXT://h:9092\"",
		},
		{
			toml: "[admin]\nlisten = 'h:kafka'\n",
			msg:  "chronik.toml:2: admin.listen: \"h:kafka\": the port must be 1 to 65535",
		},
		{toml: "[raft]\nlisten = 'h'\n", msg: "raft.listen (chronik.toml:2): want host:port, got \"h\""},
		{
			toml: "[kafka]\nlisten = '0.0.0.0:9092'\n",
			msg:  "kafka.listen (chronik.toml:2) is 0.0.0.0:9092, and no client can connect to that address",
			hint: "set kafka.advertised (CHRONIK_ADVERTISED_ADDR, --advertised-addr)",
		},
		{
			toml: "[kafka]\nlisten = ':9092'\n",
			msg:  "kafka.listen (chronik.toml:2) is :9092, and no client can connect to that address",
		},
		{
			toml: "[kafka]\nlisten = '[::]:9092'\n",
			msg:  "kafka.listen (chronik.toml:2) is [::]:9092, and no client can connect to that address",
		},
		{
			toml: "[kafka]\nadvertised = '0.0.0.0:9092'\n",
			msg:  "kafka.advertised (chronik.toml:2) is 0.0.0.0:9092, and no client can connect to that address",
			hint: "broker-1.example.com",
		},
		{
			toml: "[kafka]\nadvertised = '0.0.0.0'\n",
			msg:  "kafka.advertised (chronik.toml:2) is 0.0.0.0:9092, and no client can connect to that address",
		},
		{
			toml: "[kafka]\nadvertised = 'h:x'\n",
			msg:  "kafka.advertised (chronik.toml:2): \"h:x\": the port must be 1 to 65535",
		},
		{
			toml: "[admin]\nadvertised = '0.0.0.0'\n",
			msg:  "admin.advertised (chronik.toml:2) is 0.0.0.0:9292, and nobody can connect to that address",
			hint: "chronik status",
		},
		{
			toml: "[admin]\nadvertised = 'h:x'\n",
			msg:  "admin.advertised (chronik.toml:2): \"h:x\": the port must be 1 to 65535",
		},
		{
			toml: "[kafka]\nadvertised = 'a:1,b:2'\n",
			msg:  "chronik.toml:2: kafka.advertised: \"a:1,b:2\" is a list of 2 addresses, and only one is possible",
		},
		{
			toml: "[kafka]\nadvertised = 'a; b'\n",
			msg:  "chronik.toml:2: kafka.advertised: \"a; b\" is a list of 2 addresses, and only one is possible",
		},
		{
			toml: "[kafka]\nadvertised = '$(POD).svc:1'\n",
			msg:  "kafka.advertised (chronik.toml:2): \"$(POD).svc:1\": \"$(POD).svc\" is no host name",
		},
		{toml: "# Z\xfcrich\n", msg: "chronik.toml:1: byte 0xFC is not UTF-8", hint: "save the file as UTF-8"},
		{
			toml: "[admin]\nlisten = '127.0.0.1:9092'\n",
			msg:  "kafka.listen and admin.listen (chronik.toml:2) both listen on 127.0.0.1:9092",
			hint: "own port",
		},
		{
			toml: "[admin]\nlisten = ':9192'\n",
			msg:  "raft.listen and admin.listen (chronik.toml:2) both listen on :9192",
		},
		{
			toml: "[cluster]\npeers = 'h:9192'\n",
			msg:  "chronik.toml:2: cluster.peers: peer \"h:9192\": want id@host:port",
			hint: "1@host:9192,2@host:9192",
		},
		{
			toml: "[cluster]\npeers = '1@h'\n",
			msg:  "chronik.toml:2: cluster.peers: peer \"1@h\": want host:port, got \"h\"",
		},
		{
			toml: "[cluster]\npeers = 'x@h:1'\n",
			msg:  "chronik.toml:2: cluster.peers: peer \"x@h:1\": the id must be 1 to 2147483647",
		},
		{
			toml: "[cluster]\npeers = '0@h:1'\n",
			msg:  "chronik.toml:2: cluster.peers: peer \"0@h:1\": the id must be 1 to 2147483647",
		},
		{
			toml: "[cluster]\npeers = '1@h:1,1@i:1'\n",
			msg:  "chronik.toml:2: cluster.peers: peer \"1@i:1\": node 1 is named twice",
		},
		{
			toml: "[cluster]\npeers = '1@h:1,2@h:1'\n",
			msg:  "chronik.toml:2: cluster.peers: peer \"2@h:1\": the address is node 1's",
		},
		{
			toml: "[cluster]\npeers = '1@h:1,,2@i:1'\n",
			msg:  "chronik.toml:2: cluster.peers: peer \"\": want id@host:port",
		},
		{
			toml: "[cluster]\npeers = '1@0.0.0.0:1'\n",
			msg:  "chronik.toml:2: cluster.peers: peer \"1@0.0.0.0:1\": other nodes cannot connect to \"0.0.0.0\"",
		},
		{
			toml: "[cluster]\npeers = '1@:9192'\n",
			msg:  "chronik.toml:2: cluster.peers: peer \"1@:9192\": other nodes cannot connect to \"\"",
		},
		{
			toml: "[cluster]\npeers = [1, 2]\n",
			msg:  "chronik.toml:2: cluster.peers: want nodes such as 1@host:9192,2@host:9192, got an array",
		},
		{
			toml: "[cluster]\npeers = 3\n",
			msg:  "chronik.toml:2: cluster.peers: want nodes such as 1@host:9192,2@host:9192, got the integer 3",
		},
		{
			toml: "[cluster]\nmin_insync_replicas = 4\n",
			msg:  "cluster.min_insync_replicas (chronik.toml:2) is 4, more than cluster.replication_factor (3)",
			hint: "acks=all",
		},
		{
			toml: "[cluster]\nreplication_factor = 1\n",
			msg:  "cluster.min_insync_replicas is 2, more than cluster.replication_factor (chronik.toml:2) (1)",
		},
		{
			toml: "[cluster]\nreplace_after = '5s'\n",
			msg: "chronik.toml:2: cluster.replace_after: 5s is less than 10s, and a node may take that long to " +
				"restart; 0s switches it off",
		},
		{
			toml: "[node]\nid = 4\n[cluster]\npeers = '1@far:9192'\n",
			msg: "raft.listen is 127.0.0.1:9192, to which node 1 at far:9192 cannot connect: this node is not in " +
				"cluster.peers (chronik.toml:4), joins those, and tells them its raft.listen",
			hint: "an address of this host",
		},
		{
			toml: "[node]\nid = 4\n[cluster]\npeers = '1@far:9192'\n[raft]\nlisten = ':9192'\n",
			msg: "raft.listen (chronik.toml:6) is :9192, to which node 1 at far:9192 cannot connect: this node is " +
				"not in cluster.peers (chronik.toml:4), joins those, and tells them its raft.listen",
			hint: "an address of this host",
		},
		{
			toml: "[cluster]\npeers = '1@far:9192'\n[raft]\nlisten = '127.0.0.1:9192'\n",
			msg: "raft.listen (chronik.toml:4) is 127.0.0.1:9192, but cluster.peers (chronik.toml:2) tells the " +
				"others to connect to far:9192",
			hint: ":9192",
		},
		{
			toml: "[raft]\nelection_timeout = '150ms'\n",
			msg:  "raft.election_timeout (chronik.toml:2) is 150ms, less than twice raft.heartbeat_interval (100ms)",
		},
		{
			toml: "[raftlog]\nmax_bytes = '100MiB'\n",
			msg:  "raftlog.max_bytes (chronik.toml:2) is 100MiB, less than twice raftlog.file_bytes (64MiB)",
			hint: "a quarter",
		},
		{toml: "[raftlog]\ndir = 'log'\n", msg: `raftlog.dir (chronik.toml:2) is "log", which is no absolute path`},
		{
			toml: "[raftlog]\ndir = '/d/'\n[node]\ndata_dir = '/d'\n",
			msg: "raftlog.dir (chronik.toml:2) is /d/ and node.data_dir (chronik.toml:4) is /d: " +
				"one contains the other",
		},
		{
			toml: "[raftlog]\ndir = '/d/log'\n[node]\ndata_dir = '/d'\n",
			msg: "raftlog.dir (chronik.toml:2) is /d/log and node.data_dir (chronik.toml:4) is /d: " +
				"one contains the other",
		},
		{
			toml: "[raftlog]\ndir = '/d'\n[node]\ndata_dir = '/d/data'\n",
			msg: "raftlog.dir (chronik.toml:2) is /d and node.data_dir (chronik.toml:4) is /d/data: " +
				"one contains the other",
		},
		{
			toml: "[object_store]\nurl = 'gs://bucket'\n",
			msg: "chronik.toml:2: object_store.url: want file:///absolute/directory, s3://bucket/prefix or " +
				"azure://account/container/prefix",
		},
		{
			toml: "[object_store]\nurl = 'file://relative/dir'\n",
			msg:  "chronik.toml:2: object_store.url: want file:///absolute/directory",
		},
		{toml: "[object_store]\nurl = 's3:bucket'\n", msg: "chronik.toml:2: object_store.url: want s3://bucket/prefix"},
		{
			toml: "[object_store]\nurl = 'azure://account'\n",
			msg:  "chronik.toml:2: object_store.url: want azure://account/container/prefix",
		},
		{toml: "[object_store]\nurl = 's3://%zz'\n", msg: "chronik.toml:2: object_store.url: it is no URL"},
		{env: "CHRONIK_NODE_RACK=Z\xfcrich", msg: "environment CHRONIK_NODE_RACK: node.rack: it is not UTF-8"},
		{
			env: "CHRONIK_NODE_DATA_DIR=/data # a disk",
			msg: "environment CHRONIK_NODE_DATA_DIR: node.data_dir: there is a comment after the value: it needs a " +
				"line of its own",
		},
		{
			env: "CHRONIK_NODE_DATA_DIR=\"/data",
			msg: "environment CHRONIK_NODE_DATA_DIR: node.data_dir: there is a quote at one end only",
		},
		{
			env: "CHRONIK_OBJECT_STORE_URL=s3://key:a/secret@bucket",
			msg: "environment CHRONIK_OBJECT_STORE_URL: object_store.url: it is no URL",
		},

		{
			env:  "CHRONIK_NODE_ID=one",
			msg:  "environment CHRONIK_NODE_ID: node.id: want an integer, got \"one\"",
			hint: "the default is 1",
		},
		{env: "CHRONIK_NODE_ID=", msg: "environment CHRONIK_NODE_ID: node.id: want an integer, got \"\""},
		{
			env: "CHRONIK_TOPIC_AUTO_CREATE=1",
			msg: "environment CHRONIK_TOPIC_AUTO_CREATE: topic.auto_create: want true or false, got \"1\"",
		},
		{
			env: "CHRONIK_ADVERTISED_ADDR=0.0.0.0:9092",
			msg: "kafka.advertised (environment CHRONIK_ADVERTISED_ADDR) is 0.0.0.0:9092, and no client can connect " +
				"to that address",
		},
		{flag: "node.id=0", msg: "flag --node-id: node.id: 0 is outside 1 to 2147483647"},
		{
			flag: "snapshot.thresholdentries=1",
			msg:  "flag --set snapshot.thresholdentries: no such setting; did you mean snapshot.threshold_entries?",
		},
		{
			flag: "snapshot.interval=1",
			msg:  "flag --set: snapshot.interval: want a duration such as 100ms, 10s, 1h or 7d, got \"1\"",
		},
		{
			flag: "kafka.listen=0.0.0.0:9092",
			msg:  "kafka.listen (flag --kafka-addr) is 0.0.0.0:9092, and no client can connect to that address",
		},
		{flag: "cluster.peers=1@h", msg: "flag --peers: cluster.peers: peer \"1@h\": want host:port, got \"h\""},
	}
	for _, tc := range tests {
		t.Run(tc.toml+tc.env+tc.flag, func(t *testing.T) {
			var env []string
			if tc.env != "" {
				env = []string{tc.env}
			}
			flags := map[string]string{}
			if k, v, ok := strings.Cut(tc.flag, "="); ok {
				flags[k] = v
			}
			_, err := load(t, tc.toml, env, flags)
			var e *hint.Error
			if !errors.As(err, &e) {
				t.Fatalf("loaded, want: %s", tc.msg)
			}
			if e.Msg != tc.msg {
				t.Errorf("\n got %s\nwant %s", e.Msg, tc.msg)
			}
			if !strings.Contains(e.Advice(), tc.hint) {
				t.Errorf("hint %q, want %q in it", e.Hint, tc.hint)
			}
		})
	}
}
