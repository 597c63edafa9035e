# The words of docs/reference/openapi.yaml. The code gives the routes, their rights, the types of their parameters and
# their answers. TestOpenAPI fails if a route or a parameter is missing here, or if one is only here.
start:
  openapi: 3.1.0
  info:
    title: Chronik admin API
    version: v1
    license: {name: Apache-2.0, identifier: Apache-2.0}
    description: |
      With this API a script can watch and change a Chronik cluster. The web console uses it, too. Each node serves it
      at its admin address, which is the setting `admin.listen`.

      ```console
      $ curl -s -X POST 'http://127.0.0.1:9292/v1/topics?topic=orders&partitions=3'
      {"topic":"orders","partitions":3,"replication_factor":3,"dry_run":false}
      ```

      Only POST requests change anything. Their parameters are in the query. A parameter that is true or false is false
      unless you set it. For a list, repeat the parameter. A POST request is refused with 400, and changes nothing, if it
      has a parameter that its route lacks, two values for a parameter that is no list, or parameters in its body.

      An empty list in an answer can be `null`. Later releases may add fields, so ignore those that you do not know.

      ## Logins and rights

      With `admin.security = "open"`, which is the default, no route asks for a login. The routes that need the rights
      of a Kafka client then have those of a Kafka client without a login. If Kafka clients must log in, these routes
      answer 403.

      With `admin.security = "users"`, a request needs TLS and a login: a password, a token, a client certificate or a
      session. TLS uses the same port. Each route names the right that the user needs. docs/security.md explains users
      and ACLs.

      ## Errors

      An error is plain text. If there is advice, it follows on a line that begins with `hint: `.

      | status | meaning |
      |---|---|
      | 400 | A parameter or the body is wrong. |
      | 401 | The login is missing or wrong. |
      | 403 | The user lacks the right, or the request lacks TLS, or it comes from a web page of another origin. |
      | 404 | The thing that the request names does not exist. |
      | 409 | The cluster cannot do this in its present state. |
      | 421 | The request names another node or another cluster. |
      | 500 | The node has failed in another way. |
      | 503 | The node or the cluster cannot answer now. Try again later. |

      ## Which node answers

      Each answer has the id of the node in the header `Chronik-Node`, and that of its cluster in `Chronik-Cluster`.
      Send these headers in a request to make sure that no other node carries it out.

      ## The schema registry

      The schema registry has its own address, `registry.listen`, and Confluent's API. docs/schemas.md describes it.
  servers:
    - url: "{scheme}://{address}"
      variables:
        scheme: {default: http, enum: [http, https]}
        address: {default: "127.0.0.1:9292", description: The admin address of a node.}
  security: [{}, {password: []}, {token: []}, {certificate: []}, {session: []}]

components:
  securitySchemes:
    password:
      type: http
      scheme: basic
      description: The name and the password of a user.
    token:
      type: http
      scheme: bearer
      bearerFormat: JWT
      description: A token that the issuer of the setting `oauth.issuer` has signed.
    certificate:
      type: mutualTLS
      description: A client certificate that a CA of the setting `tls.client_ca` has signed.
    session:
      type: apiKey
      in: cookie
      name: __Host-chronik9292
      description: The cookie of `POST /v1/login`. Its name ends with the port. Only the node that has set it accepts it.
  responses:
    WrongParameter:
      description: A parameter is missing or wrong.
      content: {text/plain: {schema: {type: string}}}
    NoLogin:
      description: The login is missing or wrong.
      content: {text/plain: {schema: {type: string}}}
    NoRight:
      description: The user lacks the right, or the request lacks TLS.
      content: {text/plain: {schema: {type: string}}}
    Failure:
      description: Another error. The introduction lists the statuses.
      headers:
        Chronik-Error:
          description: It is there if the request needs an object store, and the node has none.
          schema: {type: string, enum: [no-object-store]}
      content: {text/plain: {schema: {type: string}}}

rights:
  anybody: none. The route also works without TLS.
  loggedIn: any login.
  describe: Describe on the cluster.
  readTopic: Describe on the cluster, and Read on the topic.
  alter: Alter on the cluster.
  superuser: a superuser.
  administrator: a superuser. If the admin address has no logins, it works only while the ACL mode is not `on`.

parameters:
  "{topic}": The name of the topic.
  "{node}": The id of the node.
  "{user}": The name of the user.
  "{mirror}": The name of the mirror.
  "{subject}": The name of the subject.
  "{version}": The number of the version, or `latest`.
  "{path}": The rest of the path. It may have slashes.
  dry_run: Check the request and show its result, but change nothing.
  topic: The name of the topic.
  group: The name of the consumer group or share group.
  config: A setting and its new value, as `NAME=VALUE`.
  delete_config: The name of a setting that returns to its default.
  to: >-
    The new position. It is `earliest`, `latest`, an offset, a time such as `2026-12-24T18:00:00Z`, or a duration before
    now such as `2h`.
  wait: Answer only when all segments are copied. The topic can be used before that.
  uncommitted: Send the record even if its original belongs to an aborted or open transaction.

sections:
  - name: Health
    description: Checks for load balancers and for monitoring.
    routes:
      - route: GET /healthz
        summary: Check that the process runs
        responses:
          "200": {description: The process runs., content: {text/plain: {example: ok}}}
      - route: GET /readyz
        summary: Check that the node serves clients
        description: Only a client with Describe on the cluster gets the warnings and the reason.
        parameters:
          replicas: With `caught-up`, the node is ready only after its replicas have caught up. No other value is allowed.
        responses:
          "200": {description: The node is ready. Each further line is a warning., content: {text/plain: {example: ready}}}
          "503": {description: The node is not ready. The text has the reason., content: {text/plain: {}}}
      - route: GET /metrics
        summary: Get the metrics of the node
        description: docs/reference/metrics.md lists them.
        parameters:
          partitions: With `false`, the series of single partitions are left out, except for the lag of consumers.
        responses:
          "200": {description: The metrics in the format of Prometheus., content: {text/plain: {}}}
      - route: GET /v1/health
        summary: Find out whether the cluster is healthy
        description: The node asks all other nodes. The status is 200 even if the cluster is not healthy.
      - route: GET /v1/status
        summary: Get the verdict with the nodes, the transfers and the compactions
        parameters:
          all_groups: Name all Raft groups of each problem, and not only the first ten.
      - route: GET /v1/overview
        summary: Get a short state of the whole cluster
      - route: GET /v1/history
        summary: Get the throughput, latency and disk use of the last hour
        parameters:
          since: Return only the values after this Unix time, in seconds.

  - name: Cluster
    description: Nodes, replicas, and the moves between them.
    routes:
      - route: GET /v1/cluster
        summary: Get the metadata and the current leaders
        parameters:
          max_partitions: Leave out the topics if they have more partitions than this.
      - route: GET /v1/replicas
        summary: List the replicas of this node
      - route: GET /v1/transfers
        summary: List the snapshots that this node sends or receives
      - route: GET /v1/state
        summary: Get the replicas and the transfers of any node
        parameters:
          node: The id of the node. The default is the node that answers.
      - route: GET /v1/digest
        summary: Compute a hash of the records of a replica on this node
        description: Replicas with the same records have the same hash.
        required: [topic]
        parameters:
          topic:
          partition: The number of the partition.
          from: The first offset. -1 means the start of the log.
          to: The offset after the last one. -1 means the high watermark.
      - route: GET /v1/cluster/moves
        summary: List the moves of replicas that have not ended
      - route: POST /v1/cluster/rebalance
        summary: Spread replicas and leaderships evenly
        parameters: {dry_run: }
      - route: POST /v1/cluster/nodes/{node}/drain
        summary: Give the replicas of a node to other nodes
        description: The answer is the plan. `GET /v1/cluster/moves` shows its progress.
        parameters:
          cancel: End the draining. The node keeps the replicas that it still has.
          dry_run:
      - route: POST /v1/cluster/nodes/{node}/remove
        summary: Remove a drained node from the cluster
      - route: POST /v1/cluster/release
        summary: Let retention go on after a restore or recovery
        description: The request needs either `topic` or `all`.
        parameters:
          topic: The name of a held topic.
          all: Release all held topics.
          dry_run:

  - name: Topics
    description: docs/reference/topic-settings.md lists their settings.
    routes:
      - route: GET /v1/topics
        summary: List the topics with their sizes
        right: The list has the topics on which the user has Describe.
      - route: POST /v1/topics
        summary: Create a topic
        right: Create on the topic or on the cluster.
        required: [topic]
        parameters:
          topic:
          partitions: The number of partitions. The default is the node's `topic.default_partitions`.
          replication_factor: The number of replicas. The default is the node's `cluster.replication_factor`.
          config: A setting and its value, as `NAME=VALUE`.
          dry_run:
      - route: GET /v1/topics/{topic}
        summary: Get the partitions and the settings of a topic
        right: Describe on the topic. The settings need DescribeConfigs.
      - route: GET /v1/topics/{topic}/storage
        summary: Find out where the records of a topic are, and what they cost
        right: Describe on the topic.
      - route: POST /v1/topics/{topic}/settings
        summary: Change the settings of a topic
        description: The request needs `config` or `delete_config`.
        right: AlterConfigs on the topic.
        parameters: {config: , delete_config: , dry_run: }
      - route: POST /v1/topics/{topic}/partitions
        summary: Add partitions to a topic
        right: Alter on the topic.
        required: [partitions]
        parameters:
          partitions: The number of partitions that the topic has afterwards.
          dry_run:
      - route: POST /v1/topics/{topic}/replication
        summary: Change the number of replicas of a topic
        description: The answer is the plan. `GET /v1/cluster/moves` shows its progress.
        required: [factor]
        parameters:
          factor: The number of replicas of each partition.
          dry_run:
      - route: POST /v1/topics/{topic}/compact
        summary: Compact the partitions of a topic that this node leads
        parameters:
          partition: Compact only this partition.
          wait: Answer only when the compaction has ended.
      - route: GET /v1/topic-settings
        summary: Explain the settings that a topic can have
      - route: POST /v1/topics/{topic}/empty
        summary: Remove all records of a topic
        description: The topic keeps its settings, and its offsets go on. A topic that is only compacted is refused.
        right: Delete on the topic.
        parameters: {dry_run: }
      - route: POST /v1/topics/{topic}/delete
        summary: Delete a topic with its records
        right: Delete on the topic or on the cluster.
        parameters: {dry_run: }

  - name: Records
    description: Find records and send single ones. Applications use Kafka's protocol instead.
    routes:
      - route: GET /v1/topics/{topic}/records
        summary: Read or search the records of a topic
        description: >-
          A record must meet all conditions: `where`, `key`, `contains`, `regex`, `field` and `header`. One request
          reads a limited amount. To go on, repeat it with `next` until the answer has `end`.
        right: Read on the topic.
        parameters:
          partition: Read only this partition.
          from: >-
            Where to begin. It is `earliest`, `latest`, an offset, a time such as `2026-12-24T18:00:00Z`, or a duration
            before now such as `2h`. `latest` returns the newest records. The default is `earliest` with a condition,
            and `latest` without one. With `order=newest`, it is where the search stops.
          order: >-
            `newest` reads backwards from the end, and `next` then leads to older records. `oldest` reads forwards. It
            excludes `live`.
          before: With `order=newest`, begin before this offset, time or duration in place of the end.
          where: >-
            Plain text, or conditions such as `status = PAID and total > 990`. docs/search.md describes them.
          next: The field `next` of the previous answer.
          live: Return only the records that are new since `next`. It excludes `from`.
          limit: The highest number of records in the answer.
          max_bytes: Cut keys and values after so many bytes. It is at most 1000000, or 64 MiB with `limit=1`.
          decode: Add the JSON of keys and values that have a schema.
          key: The key of the wanted records. It also finds an integer, and the JSON of a key with a schema.
          key_base64: The exact bytes of the key, in base64. It excludes `key`.
          contains: A text in the key, in the value, or in the value of a header.
          regex: A regular expression for the key, the value, or the value of a header.
          field: A field of a value that is JSON or has a schema, as `customer.name=Ada`. A path alone means that it exists.
          header: A header, as `NAME=VALUE`. A name alone means that it exists.
          column: A name as in `where`. Each record gets its text in `cells`. With `export=csv`, it is a column.
          export: >-
            `csv` or `jsonl`. The answer has the whole records in `text`, as `chronik consume --decode` prints them with
            `--csv` or `--json`. Only the answer without `next` has the first line of CSV.
        refusal: search.WhereError
      - route: POST /v1/topics/{topic}/records
        summary: Send a record
        description: >-
          The body has at most 4 MiB. An unknown field or parameter is an error. JSON that does not fit its schema
          sends nothing, and the error names the field. The form differs from that of `GET`: here `key` and `value` are
          text, and there they are base64, which belongs in `key_base64` and `value_base64`.
        right: Write on the topic. A schema of another topic needs Describe on that one.
        body: records.givenRecord
        parameters:
          partition: The partition for the record. Without it, the key chooses the partition.
          encode: >-
            The parts that are JSON and get a schema: `key`, `value` or `key,value`. The schema is that of the body,
            or that of the original bytes, or the newest version of `TOPIC-key` or `TOPIC-value`.
          uncommitted:
          dry_run:
      - route: POST /v1/topics/{topic}/records/again
        summary: Send a stored record once more
        right: Read on the topic, and Write on the topic that gets the copy.
        required: [partition, offset]
        parameters:
          partition: The partition of the record.
          offset: The offset of the record.
          to: Another topic for the copy, in which the key chooses the partition. Without it, the partition stays.
          uncommitted:
          dry_run:
      - route: GET /v1/topics/{topic}/schemas
        summary: Show the schemas of a topic's keys and values, with their fields and examples
        description: They are the newest versions of the subjects `TOPIC-key` and `TOPIC-value`.
        right: Describe on the topic.
        parameters:
          key_schema_id: The id of another schema for the key.
          value_schema_id: The id of another schema for the value.
          key_message: The Protobuf message of the key. The default is the first one.
          value_message: The Protobuf message of the value. The default is the first one.
      - route: GET /v1/subjects/{subject}/versions/{version}/fields
        summary: Show the fields of a schema, and an example
        right: Describe on the topic of the subject.
        parameters:
          message: The Protobuf message. The default is the first one.
      - route: GET /v1/registry/
        summary: Read from the schema registry
        description: >-
          The node answers any GET request of Confluent's API here, also without `registry.listen`. An example is
          `/v1/registry/subjects`. docs/schemas.md describes that API.
        right: The same as at the address of the registry.
        responses:
          "200": {description: The answer of the registry., content: {application/vnd.schemaregistry.v1+json: {}}}
          4XX: {description: An error of the registry., content: {application/vnd.schemaregistry.v1+json: {}}}
          5XX: {description: An error of the registry., content: {application/vnd.schemaregistry.v1+json: {}}}
      - route: POST /v1/registry/
        summary: Register or check a schema
        description: >-
          A node with `registry.listen` answers any POST request of Confluent's API here. An example is
          `/v1/registry/subjects/orders-value/versions`.
        right: The same as at the address of the registry.
        responses:
          "200": {description: The answer of the registry., content: {application/vnd.schemaregistry.v1+json: {}}}
          4XX:
            description: An error of the registry, or the status 409 and a text without `registry.listen`.
            content: {application/vnd.schemaregistry.v1+json: {}, text/plain: {}}
          5XX: {description: An error of the registry., content: {application/vnd.schemaregistry.v1+json: {}}}

  - name: Groups
    description: Consumer groups and share groups. docs/reference/group-settings.md lists their settings.
    routes:
      - route: GET /v1/groups
        summary: List the groups
        right: The list has the groups on which the user has Describe. With Describe on the cluster it has all.
        parameters:
          lag: Add the lag of each group, and its stuck partitions.
          topic: List only the groups that read this topic or have offsets on it, with their lag there.
      - route: GET /v1/groups/describe
        summary: Get the members and the lag of a group
        right: Describe on the group and on its topics. The waiting records need Read on the topics.
        required: [group]
        parameters:
          group:
          topic: List only the partitions of this topic.
          partition: List only the partitions with this number.
      - route: GET /v1/groups/history
        summary: Get the recent lag of one group or of all groups
        right: Describe on the group.
        parameters:
          group: Return the last hour of this group. Without it, the answer has the last five minutes of all groups.
      - route: GET /v1/groups/settings
        summary: Get the settings of a group
        right: DescribeConfigs on the group.
        required: [group]
        parameters: {group: }
      - route: POST /v1/groups/settings
        summary: Change the settings of a group
        description: The request needs `config` or `delete_config`.
        right: AlterConfigs on the group.
        required: [group]
        parameters: {group: , config: , delete_config: , dry_run: }
      - route: GET /v1/groups/dead-letters
        summary: List the dead letters of a share group, the oldest first
        right: >-
          Describe and DescribeConfigs on the group, Describe on the group `GROUP.retried`, and Read on the dead-letter
          topic.
        required: [group]
        parameters:
          group:
          topic: The dead-letter topic, if it is not the group's present one.
          handled: Also list the letters that were sent back or dismissed.
          limit: The highest number of letters in the answer.
      - route: POST /v1/groups/retry
        summary: Send the jobs of dead letters back to their queue, or dismiss the letters
        description: The request needs `id` or `all`. Each group that reads the queue's topic gets the jobs again.
        right: Those for the list, Read on the group `GROUP.retried`, and Read and Write on the queue's topic.
        required: [group]
        parameters:
          group:
          topic: The dead-letter topic, if it is not the group's present one.
          id: The id of a letter, such as `0:17`.
          all: Choose all letters that wait.
          handled: Allow the ids of letters that were sent back or dismissed.
          dismiss: Send nothing, and only note the letters as handled.
          uncommitted: Also send jobs whose transaction is aborted or open. They then count as committed.
          dry_run:
      - route: POST /v1/groups/reset
        summary: Set the offsets of a group in one topic
        description: The group must have no members. In a share group, this sets the start offsets.
        right: Read on the group and on the topic.
        required: [group, topic]
        parameters:
          group:
          topic:
          to:
          shift_by: &shift In place of `to`, move each committed offset by this number. A negative one goes back.
          partitions: Change only these partitions, such as `0,3`. An empty value means all.
          dry_run:
      - route: POST /v1/groups/reset-all
        summary: Set the offsets of a group in all topics in which it has some
        description: The group must have no members. In a share group, this sets the start offsets.
        right: Read on the group and on its topics.
        required: [group]
        parameters: {group: , to: , shift_by: *shift, dry_run: }
      - route: POST /v1/groups/skip
        summary: Move a consumer group past its waiting record
        description: >-
          The group must still stand at the record, and must have no members. A dry run also succeeds with members,
          and lists them.
        right: Read on the group and on the topic, and Write on the topic of the copy.
        required: [group, topic, partition, offset]
        parameters:
          group:
          topic:
          partition: The partition of the record.
          offset: The offset of the record, as `waiting` in the description of the group has it.
          copy_to: Copy the key, the value and the headers to this topic first. If that fails, nothing is skipped.
          dry_run:
      - route: POST /v1/groups/delete
        summary: Delete a group with its offsets
        description: The group must have no members. Its settings stay.
        right: Delete on the group.
        required: [group]
        parameters: {group: , dry_run: }

  - name: Transactions
    description: Find and end the transactions for which consumers wait.
    routes:
      - route: GET /v1/transactions
        summary: List the transactions that have not ended
        right: The list has the transactional ids on which the user has Describe.
        parameters:
          all: Also list the transactional ids whose last transaction has ended.
      - route: POST /v1/transactions/abort
        summary: Abort an open transaction
        description: The status is 404 if no transaction is open.
        right: Write on the transactional id.
        required: [transactional_id]
        parameters:
          transactional_id: The transactional id of the producer.
          since: Abort only the transaction that began at this time, such as `2026-12-24T18:00:00Z`.
      - route: GET /v1/pending-groups
        summary: List the consumer groups that have offsets in an open transaction
        description: The answer has only the groups that this node coordinates.
        required: [producer_id]
        parameters:
          producer_id: The producer id of the transaction.

  - name: Backups
    description: >-
      Checkpoints on the disks of the nodes, and backups in the object store. The paths and the JSON call both
      snapshots.
    routes:
      - route: GET /v1/snapshots
        summary: List the checkpoints of this node and the backups of the cluster
        parameters:
          archived: With `false`, the answer leaves out the backups.
      - route: POST /v1/snapshots
        summary: Write checkpoints now
        description: The answer comes when they are durable. It is a TakenCheckpoints with `nodes=all`.
        parameters:
          topic: Write only those of this topic.
          partition: Write only that of this partition of the topic. -1 means all partitions.
          upload: Each node also uploads the checkpoints of the partitions that it leads, as backups.
          nodes: With `all`, all nodes write checkpoints. Without it, only the answering node does.
      - route: GET /v1/snapshots/moments
        summary: List the restore points
      - route: POST /v1/snapshots/forget
        summary: Remove the past of a topic from the object store
        required: [topic]
        parameters:
          topic: The name or the id of an existing or deleted topic.
          dry_run:
      - route: POST /v1/backup/drills
        summary: Keep the result of a drill on this node
        description: The command `chronik backup drill` sends it to each node. It needs one of the two parameters.
        parameters:
          restore_ms: The time that the restore of a good drill took, in milliseconds.
          problem: The cause for which a drill has failed.
      - route: POST /v1/backup/damage
        summary: Report a fault in the backup to this node
        description: >-
          The command `chronik backup verify` sends it to each node. The backup is then at risk, until the leaders have
          read it back and have uploaded the damaged bytes again.
        required: [problem]
        parameters:
          problem: The fault that was found.
          group_id: The id of a Raft group whose backup has the fault. Without it, the report is about all of them.
      - route: POST /v1/topics/{topic}/clone
        summary: Make a new topic with the records and the offsets of this one
        description: It needs an object store. For a compacted topic, use the command `chronik topic clone`.
        right: Read on the topic, and Create on the new one. The offsets of a group need Read on that group.
        required: [as]
        parameters:
          as: The name of the new topic.
          wait:
          dry_run:
      - route: POST /v1/topics/{topic}/restore
        summary: Make a topic from a restore point
        description: >-
          The path may also have the id of the topic. For a compacted topic, use the command `chronik topic restore`.
        right: The same as for a clone. A deleted topic, or one of another cluster, needs Alter on the cluster.
        required: [at]
        parameters:
          at: A time such as `2026-12-24T18:00:00Z`, or `last` for the newest backups.
          as: The name of the new topic. The default is the old name.
          cluster: The id of the cluster whose backups have the topic. The default is this cluster.
          wait:
          dry_run:
      - route: POST /v1/backup/topics/{topic}/restore
        summary: Restore a topic as it was
        description: >-
          The topic keeps its offsets, groups, settings and replication factor, and is held until it is released. The
          path may also have its id. A topic of this name that a client has created on demand is replaced, and another
          topic gets its records.
        right: The same as for the route above. To replace a topic, the user also needs Read and Delete on it.
        parameters:
          at: A time such as `2026-12-24T18:00:00Z`. The default is the newest backup.
          as: The name of the new topic. The default is the old name.
          cluster: The id of the cluster whose backups have the topic. The default is this cluster.
          wait:
          dry_run:

  - name: Mirrors
    description: Copy the topics of another cluster, the source, and take them over. docs/migrating.md has the steps.
    routes:
      - route: GET /v1/mirrors
        summary: List the mirrors with their topics and consumer groups
      - route: GET /v1/mirrors/{mirror}
        summary: Get the state of a mirror
        parameters:
          topic: Show only this topic.
          details: Add the partitions of each topic.
      - route: POST /v1/mirrors/{mirror}
        summary: Create a mirror
        description: The mirror exists only if the answer has `done`. Otherwise `errors` has the reasons.
        required: [from]
        parameters:
          <<: &settings
            from: The address of a broker of the source, as `host:port`.
            topics: A pattern of the topics to mirror, such as `logs-*`. A new mirror has `*`.
            exclude: A pattern of the topics to leave out.
            groups: A pattern of the consumer groups whose offsets follow. A new mirror has `*`.
            resolve: The host at which the nodes reach a broker of the source, as `NAME=HOST`.
            max_rate: The bytes a second for the first copy of topics, for all nodes together. 0 means no limit.
            group_wait_seconds: How long consumers that join here wait while their group has members in the source.
            forward: Whether the nodes send the writes of producers to the source.
          open: Let all clients read the mirrored topics, although the source has a login.
          replace: Delete the topics of the same names here, with their records.
          dry_run:
      - route: POST /v1/mirrors/{mirror}/check
        summary: Check whether topics are ready for the steps of a takeover
        description: It changes nothing. It asks the source as the mirror's user, so only superusers may send it.
        parameters:
          topic: The name of a mirrored topic. Without one, all topics are checked.
          step: >-
            A step that counts for `result`: copy, consumers, forward, promote, close-source or way-back. Without one,
            these are copy, consumers and promote.
          abort_open: Check for a promotion that aborts open transactions.
      - route: POST /v1/mirrors/{mirror}/alter
        summary: Change the settings of a mirror
        description: >-
          A setting that the request does not name stays as it is. An empty value empties a list. This route has no dry
          run.
        parameters: *settings
      - route: POST /v1/mirrors/{mirror}/pause
        summary: Stop copying topics for a while
        description: &either The request needs either `topic` or `all`.
        ignored: &promotion [abort_open, close_source, keep_seconds, timeout_seconds]
        parameters:
          <<: &topics
            topic: The name of a mirrored topic.
            all: Choose all topics of the mirror for which this is possible.
          dry_run: &oldDryRun Check the request, but change nothing. A node of release 0.6.0 ignores this, and acts.
      - route: POST /v1/mirrors/{mirror}/resume
        summary: Go on with paused or stopped topics, or cancel a promotion or a revert
        description: *either
        ignored: *promotion
        parameters: {<<: *topics, dry_run: *oldDryRun}
      - route: POST /v1/mirrors/{mirror}/promote
        summary: Take topics over from the source without a loss
        description: >-
          The request needs either `topic` or `all`. It begins the cutover, and the state of the mirror shows the
          progress. The source gets no new records afterwards.
        ignored: [keep_seconds]
        parameters:
          <<: &promote
            <<: *topics
            timeout_seconds: Give up if the topics have not cut over in this time.
            abort_open: Abort the transactions here that are still open in the source.
            close_source: After the cutover, change the topics in the source so that forgotten producers get an error.
          dry_run: *oldDryRun
      - route: POST /v1/mirrors/{mirror}/promote/dry-run
        summary: Check a promotion
        description: &dry It changes nothing. A node of release 0.6.0 refuses this path, so it is safer than `dry_run`.
        ignored: [keep_seconds, dry_run]
        parameters: *promote
      - route: POST /v1/mirrors/{mirror}/promote/keep-source
        summary: Take topics over, and copy their new records back to the source
        description: It is a promotion with a rollback. For a promoted topic, it begins the rollback or sets its end.
        required: [keep_seconds]
        parameters:
          <<: &keep
            <<: *promote
            keep_seconds: The duration of the rollback. 0 ends it now.
          dry_run: &newDryRun Check the request, but change nothing.
      - route: POST /v1/mirrors/{mirror}/promote/keep-source/dry-run
        summary: Check a promotion with a rollback
        required: [keep_seconds]
        ignored: [dry_run]
        parameters: *keep
      - route: POST /v1/mirrors/{mirror}/revert
        summary: Give promoted topics back to the source without a loss
        description: >-
          The request needs either `topic` or `all`. It begins the revert, and the state of the mirror shows the
          progress.
        ignored: [abort_open, close_source, keep_seconds]
        parameters:
          <<: &revert
            <<: *topics
            timeout_seconds: Give up, and take writes here again, if the source does not have everything in this time.
          dry_run: *newDryRun
      - route: POST /v1/mirrors/{mirror}/revert/dry-run
        summary: Check a revert
        ignored: [abort_open, close_source, keep_seconds, dry_run]
        parameters: *revert
      - route: POST /v1/mirrors/{mirror}/failover
        summary: Take topics over from a source that is lost
        description: The request needs either `topic` or `all`. The topics keep only the records that they have now.
        ignored: *promotion
        parameters: {<<: *topics, dry_run: *oldDryRun}
      - route: POST /v1/mirrors/{mirror}/failover/dry-run
        summary: Check a failover
        description: *dry
        ignored: [abort_open, close_source, keep_seconds, timeout_seconds, dry_run]
        parameters: *topics
      - route: POST /v1/mirrors/{mirror}/recopy
        summary: Delete mirrored topics, and copy them again
        description: The request needs either `topic` or `all`. `all` chooses the stopped topics.
        ignored: *promotion
        parameters: {<<: *topics, dry_run: *oldDryRun}
      - route: POST /v1/mirrors/{mirror}/recopy/dry-run
        summary: Check a recopy
        description: *dry
        ignored: [abort_open, close_source, keep_seconds, timeout_seconds, dry_run]
        parameters: *topics
      - route: POST /v1/mirrors/{mirror}/verify
        summary: Compare the partitions that this node leads with the source
        required: [topic]
        parameters: {topic: }
      - route: POST /v1/mirrors/{mirror}/delete
        summary: Delete a mirror
        description: Its topics stay.
        parameters: {dry_run: *oldDryRun}
      - route: POST /v1/mirrors/{mirror}/delete/dry-run
        summary: Check the deletion of a mirror
        description: *dry
        ignored: [dry_run]

  - name: Security
    description: Logins, users, ACLs and quotas. Until the ACL mode is `on`, only superusers can change users and ACLs.
    routes:
      - route: GET /v1/login
        summary: Find out as which user the request is logged in
      - route: POST /v1/login
        summary: Exchange a password or a token for a session
        description: The answer sets the cookie of the session. The status is 409 if the admin address has no logins.
        right: any password or token. The request needs TLS.
        security: [{password: []}, {token: []}]
        responses:
          "401": {$ref: "#/components/responses/NoLogin"}
      - route: POST /v1/logout
        summary: End the session
      - route: GET /v1/security
        summary: Find out how this node is protected
      - route: GET /v1/denied
        summary: List the last requests to this node that the ACLs refuse
      - route: GET /v1/users
        summary: List the users
        right: Describe and DescribeConfigs on the cluster. While the ACL mode is `off`, a superuser.
      - route: POST /v1/users
        summary: Create a user with a generated password
        description: The request needs TLS, because the answer has the password.
        right: Alter and DescribeConfigs on the cluster. Only a superuser can create a superuser.
        required: [user]
        parameters:
          user: The name of the user.
          superuser: The user may do everything.
          dry_run:
      - route: POST /v1/users/{user}/disconnect
        summary: Close the connections of a user on all nodes
      - route: GET /v1/acls
        summary: List the ACLs
        right: Describe on the cluster. While the ACL mode is `off`, a superuser.
      - route: POST /v1/acls
        summary: Create an ACL for each given right
        right: Alter on the cluster.
        required: [user, right]
        parameters:
          <<: &acl
            user: The name of the user.
            right: >-
              An operation on a resource, such as `Read:Topic:orders`. The resource is Topic, Group, TransactionalId or
              Cluster.
            prefix: The ACLs hold for all names that begin with the given ones.
            host: The IP address of the client. The default is `*`, which means all addresses.
          deny: The ACLs deny the rights.
          dry_run:
      - route: POST /v1/acls/remove
        summary: Remove ACLs
        description: The status is 404 if no ACL matches.
        right: Alter on the cluster.
        required: [user, right]
        parameters:
          <<: *acl
          deny: Remove only the ACLs that deny. Without it, both kinds are removed.
          dry_run:
      - route: GET /v1/quotas
        summary: List the quotas
        right: DescribeConfigs on the cluster.

  - name: Console and profiles
    description: Pages for people.
    routes:
      - route: GET /{$}
        summary: Go to the web console
        responses:
          "302": {description: The console is at `/console/`.}
      - route: GET /console/
        summary: Get a file of the web console
        description: The files have no data of the cluster.
        responses:
          "200": {description: The file.}
      - route: GET /debug/pprof/
        summary: Get a profile of the Go runtime
        description: An example is `/debug/pprof/heap`. Go's package net/http/pprof describes the paths and the parameters.
        responses:
          "200": {description: "The profile, for `go tool pprof`."}
      - route: GET /debug/pprof/profile
        summary: Record a profile of the processor
        description: It takes 30 seconds. `?seconds=N` sets another time.
        responses:
          "200": {description: "The profile, for `go tool pprof`."}
      - route: GET /debug/pprof/trace
        summary: Record a trace of the Go runtime
        description: It takes one second. `?seconds=N` sets another time.
        responses:
          "200": {description: "The trace, for `go tool trace`."}
