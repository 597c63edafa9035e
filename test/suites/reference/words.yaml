# The parts of docs/reference/openapi.yaml that package adminapi does not declare.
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

      An empty list in a response can be `null`. Later releases may add fields, so ignore those that you do not know.

      ## Previews, and requests without a response

      To confirm what a dry run has shown, repeat its request with `previewed=true` in place of `dry_run=true`, and send
      its response as the body. Any node accepts that. If the preview no longer holds, the node changes nothing, and
      responds with 412 and a new preview. docs/reference/previews.md says what must hold for each action.

      ```console
      $ url='http://127.0.0.1:9292/v1/groups/reset?group=billing&topic=orders&to=latest'
      $ curl -s -X POST "$url&dry_run=true" > preview.json
      $ curl -s -X POST "$url&previewed=true" --data-binary @preview.json
      ```

      After a status of 500 or higher, and without a response, the outcome of a change is unknown. A request with a preview
      is safe to repeat, because it acts once.

      ## Authentication and authorization

      With `admin.security = "open"`, which is the default, no route requires authentication. The routes that need the
      permissions of a Kafka client then have those of an unauthenticated one. If Kafka clients must authenticate, these
      routes respond with 403.

      With `admin.security = "users"`, a request needs TLS and credentials: a password, a token, a client certificate or a
      session. TLS uses the same port. Each route names the permission that the user needs. docs/operate/security.md explains users
      and ACLs.

      ## Errors

      An error is plain text. If there is advice, it follows on a line that begins with `hint: `. The header
      `Chronik-Error-Code` names the error for scripts. The schema registry has its own codes.
      Later releases may add codes, so use the status if you do not know one.

      | status | code | meaning |
      |---|---|---|
      CODES

      ## Which node answers

      Each response has the id of the node in the header `Chronik-Node`, and that of its cluster in `Chronik-Cluster`.
      Send these headers in a request to make sure that no other node carries it out.

      ## The schema registry

      The schema registry has its own address, `registry.listen`, and Confluent's API. docs/develop/schemas.md describes it.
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
      description: The cookie of `POST /v1/login` or of single sign-on. Its name ends with the port, and with the path of `admin.url`.
  headers:
    ErrorCode:
      description: The code of the error. The introduction lists the codes.
      schema: {type: string}
  responses:
    WrongParameter:
      description: A parameter is missing or wrong.
      headers: {Chronik-Error-Code: {$ref: "#/components/headers/ErrorCode"}}
      content: {text/plain: {schema: {type: string}}}
    NoLogin:
      description: The credentials are missing or wrong.
      headers: {Chronik-Error-Code: {$ref: "#/components/headers/ErrorCode"}}
      content: {text/plain: {schema: {type: string}}}
    NoPermission:
      description: The user lacks the permission, or the request lacks TLS.
      headers: {Chronik-Error-Code: {$ref: "#/components/headers/ErrorCode"}}
      content: {text/plain: {schema: {type: string}}}
    Failure:
      description: Another error. The introduction lists the statuses.
      headers:
        Chronik-Error-Code: {$ref: "#/components/headers/ErrorCode"}
        Chronik-Error:
          description: It is there if the request needs an object store, and the node has none.
          schema: {type: string, enum: [no-object-store]}
      content: {text/plain: {schema: {type: string}}}

permissions:
  none: none. The route also works without TLS.
  login: any authenticated user.
  describe: Describe on the cluster.
  read-topic: Describe on the cluster, and Read on the topic.
  alter: Alter on the cluster.
  superuser: a superuser.
  administrator: a superuser. If the admin address has no authentication, it works only while the ACL mode is not `on`.

# These texts are for fields without a comment.
parameters:
  "{topic}": The name of the topic.
  "{node}": The id of the node.
  "{user}": The name of the user.
  "{erasure}": The id of the erasure.
  "{mirror}": The name of the mirror.
  "{subject}": The name of the subject.
  "{version}": The number of the version, or `latest`.
  "{file}": One of `node.json`, `settings.json`, `host.txt` and `log.txt`.
  "{path}": The rest of the path. It may have slashes.
  dry_run: Check the request and show its result, but change nothing.
  force: >-
    Go on even if pending dead-letter records could not be redriven afterwards, or if running applications use a topic
    that is deleted.
  previewed: >-
    The body is the response of this request's dry run. The node refuses with 412 if the request would do anything that
    this preview does not show.
  topic: The name of the topic.
  group: The name of the consumer group or share group.
  config: A setting and its new value, as `NAME=VALUE`.
  delete_config: The name of a setting to reset to its default.
  to: >-
    The new position. It is `earliest`, `latest`, an offset, a time such as `2026-12-24T18:00:00Z`, or a duration before
    now such as `2h`.
  wait: Respond only when all segments are copied. The topic can be used before that.
  uncommitted: Send the record even if its original belongs to an aborted or open transaction.

sections:
  - name: Health
    file: health.go
    description: Checks for load balancers and for monitoring.
  - name: Cluster
    file: cluster.go
    description: Nodes, replicas, and the moves between them.
  - name: Founding
    file: init.go
    description: Make a cluster of empty nodes, once.
  - name: Moved and restored clusters
    file: confirm.go
    description: Tell a cluster why its addresses or its disks have changed. docs/operate/copies.md has the steps.
  - name: Upgrades
    file: upgrade.go
    description: Keep the present formats, so that an upgrade can be undone. docs/operate/upgrades.md has the steps.
  - name: Topics
    file: topics.go
    description: docs/reference/topic-settings.md lists their settings.
  - name: Records
    file: records.go
    description: Find records and send single ones. Applications use Kafka's protocol instead.
  - name: Erasures
    file: erasures.go
    description: Remove the records of a customer from all copies. docs/operate/erasure.md has the steps.
  - name: Groups
    file: groups.go
    description: Consumer groups and share groups. docs/reference/group-settings.md lists their settings.
  - name: Transactions
    file: transactions.go
    description: Find and end the transactions for which consumers wait.
  - name: Clients
    file: clients.go
    description: See who uses the cluster, and throttle a client with a quota.
  - name: Backups
    file: backups.go
    description: Checkpoints on the disks of the nodes, and backups in the object store. The paths and the JSON call both snapshots.
  - name: Mirrors
    file: mirrors.go
    description: Copy the topics of another cluster, the source, and cut over to them. docs/migrate/from-kafka.md has the steps.
  - name: Security
    file: security.go
    description: Authentication, users, ACLs and quotas. Until the ACL mode is `on`, only superusers can change users and ACLs.
  - name: Debugging
    file: debug.go
    description: The parts of a debug bundle, and the log level. docs/operate/troubleshooting.md has the commands.
  - name: Console and profiles
    file: console.go
    description: Pages for people.

# Bodies, and answers that are not the JSON of a declaration.
extras:
  CheckAlive:
    responses:
      "200": {description: The process runs., content: {text/plain: {example: ok}}}
  CheckReady:
    responses:
      "200": {description: The node is ready. Each further line is a warning., content: {text/plain: {example: ready}}}
      "503": {description: The node is not ready. The text has the reason., content: {text/plain: {}}}
  GetMetrics:
    responses:
      "200": {description: The metrics in the format of Prometheus., content: {text/plain: {}}}
  GetDebugFile:
    responses:
      "200": {description: The file., content: {text/plain: {}}}
  SearchRecords:
    refusal: search.WhereError
  SendRecord:
    body: records.givenRecord
  EraseRecords:
    body: adminapi.ErasedKeys
  ExplainToken:
    body: adminapi.GivenToken
  ReadRegistry:
    responses:
      "200": {description: The response of the registry., content: {application/vnd.schemaregistry.v1+json: {}}}
      4XX: {description: An error of the registry., content: {application/vnd.schemaregistry.v1+json: {}}}
      5XX: {description: An error of the registry., content: {application/vnd.schemaregistry.v1+json: {}}}
  WriteRegistry:
    responses:
      "200": {description: The response of the registry., content: {application/vnd.schemaregistry.v1+json: {}}}
      4XX:
        description: An error of the registry, or the status 409 and a text without `registry.listen`.
        content: {application/vnd.schemaregistry.v1+json: {}, text/plain: {}}
      5XX: {description: An error of the registry., content: {application/vnd.schemaregistry.v1+json: {}}}
  LogIn:
    security: [{password: []}, {token: []}]
    responses:
      "401": {$ref: "#/components/responses/NoLogin"}
  OpenConsole:
    responses:
      "302": {description: The console is at `/console/`.}
  GetConsoleFile:
    responses:
      "200": {description: The file.}
  GetProfile:
    responses:
      "200": {description: "The profile, for `go tool pprof`."}
  RecordProfile:
    responses:
      "200": {description: "The profile, for `go tool pprof`."}
  RecordTrace:
    responses:
      "200": {description: "The trace, for `go tool trace`."}
