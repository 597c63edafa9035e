// The answers of the admin address, as far as the console uses them. internal/server/admin describes them.

// The fields with few values. The compiler refuses a comparison with any other value, and TestValues in test/console
// compares these lists with the server.
export const levels = ["error", "warning", "note"] as const;
export const diskStates = ["ok", "nearly-full", "full"] as const;
export const nodeStates = ["up", "starting", "unreachable", "unknown"] as const;
export const groupStates = ["Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "Stable", "Dead"] as const;
export const groupKinds = ["classic", "consumer", "share"] as const;
export const transactionStates = ["open", "committing", "aborting", "idle", "committed", "aborted"] as const;
export const configSources = ["topic", "group", "cluster", "node", "default"] as const;
export const permissions = ["Deny", "Allow"] as const;
export const patterns = ["Literal", "Prefixed"] as const;
export const aclModes = ["off", "audit", "on", "unknown"] as const;
export const adminSecurities = ["open", "users"] as const;
// The states that need a look come first.
export const copyStates = ["stopped", "promoting", "copying", "paused", "mirroring", "failed over", "promoted"] as const;

type One<List extends readonly string[]> = List[number];

export interface Problem {
  kind: string;
  level: One<typeof levels>;
  text: string;
  advice: string;
  nodes?: number[];
  groups?: string[];
  group_count?: number;
}

export interface Disk {
  size_bytes: number;
  free_bytes: number;
  state: One<typeof diskStates>;
  problem?: string;
}

export interface NodeState {
  node: number;
  state: One<typeof nodeStates>;
  reason?: string;
  version?: string;
  draining?: boolean;
  leaders: number;
  replicas: number;
  disk?: Disk;
  kafka: string;
  admin: string;
  rack?: string;
}

export interface Transfer {
  group: string;
  source_node: number;
  target_node: number;
  state: string;
  bytes_done: number;
  bytes_total: number;
  bytes_reused: number;
  bytes_per_second: number;
  seconds_left: number;
  from?: { source: string; bytes: number }[];
}

export interface Returning {
  replicas: number;
  bytes_done: number;
  bytes_total: number;
  bytes_per_second: number;
  seconds_left: number;
  transfers: Transfer[];
}

export interface Lag {
  group: string;
  lag: number;
  before: number;
  seconds: number;
  growing: boolean;
}

export interface Backup {
  url: string;
  problem?: string;
  absent_nodes?: number[];
  groups_behind: number;
  silent_nodes?: number[];
  complete: boolean;
  last_upload?: string;
}

export interface Overview {
  cluster_id: string;
  node: number;
  time: string;
  healthy: boolean;
  summary: string;
  problems: Problem[];
  nodes: NodeState[];
  topics: number;
  partitions: number;
  returning: Returning;
  lag: Lag[];
  backup?: Backup;
}

export interface History {
  step_seconds: number;
  times: number[];
  nodes: { node: number; error?: string; series?: Record<string, (number | null)[]> }[];
}

export interface TopicSummary {
  topic: string;
  internal: boolean;
  partitions: number;
  replication_factor: number;
  records: number;
  size_bytes: number;
  /** They are only in the object store, and not part of size_bytes. */
  cold_bytes?: number;
  /** They have no leader that answers, and are not counted. */
  silent_partitions: number;
  error?: string;
}

export interface Partition {
  partition: number;
  leader: number;
  leader_epoch: number;
  replicas: number[];
  isr: number[];
  log_start_offset: number;
  high_watermark: number;
  last_stable_offset: number;
  size_bytes: number;
  cold_bytes?: number;
  error?: string;
}

export interface Config {
  name: string;
  value: string;
  source: One<typeof configSources>;
  doc?: string;
}

/** The change of settings of a topic or a group. */
export interface Altered {
  configs: { name: string; before: string; after: string }[];
}

export interface Topic {
  topic: string;
  id: string;
  internal: boolean;
  partitions: Partition[];
  configs: Config[];
  config_error?: string;
}

export interface TopicOrigin {
  cluster_id: string;
  topic_id: string;
  /** It is absent unless the source exists in this cluster. */
  topic?: string;
  at: string;
}

export interface PartitionStorage {
  partition: number;
  disk_bytes: number;
  local_start_offset: number;
  cold_bytes: number;
  waiting?: { bytes: number; problem?: string };
  copying?: { left_bytes: number; problem?: string };
  lost?: string;
  stalled?: string;
}

export interface TopicStorage {
  object_store: boolean;
  tiered: boolean;
  disk_bytes: number;
  all_disk_bytes: number;
  cold_bytes: number;
  monthly_dollars: number;
  requests: Record<"get" | "put" | "copy" | "list" | "delete", number>;
  request_dollars: number;
  origin?: TopicOrigin;
  copy_left_bytes: number;
  /** The reason why a tiered topic has bytes on the disks. */
  stays_local?: string;
  partitions: PartitionStorage[];
  silent_nodes?: number[];
}

export interface GroupSummary {
  group: string;
  kind: One<typeof groupKinds>;
  state: One<typeof groupStates>;
  protocol_type: string;
  coordinator: number;
  /** It is absent if it is not known. */
  lag?: number;
}

export interface GroupPartition {
  topic: string;
  partition: number;
  /** In a share group, this is the start offset. */
  committed: number;
  high_watermark: number;
  lag: number;
  members: number;
  client_id?: string;
  host?: string;
}

/** The numbers of partitions by their topics. */
export type Assignment = Record<string, number[]>;

export interface GroupMember {
  member: string;
  client_id: string;
  host: string;
  instance_id?: string;
  partitions: number;
  assignment: Assignment;
  target?: Assignment;
  epoch?: number;
  classic?: boolean;
}

export interface Group {
  group: string;
  kind: One<typeof groupKinds>;
  epochs?: { group: number; target: number };
  state: One<typeof groupStates>;
  coordinator: number;
  protocol?: string;
  lag: number;
  members: GroupMember[];
  partitions: GroupPartition[];
}

export interface Reset {
  partitions: { topic: string; partition: number; before: number; after: number; high_watermark: number }[];
}

export interface Blocked {
  group: string;
  reason: string;
}

export interface Plan {
  changes: { group: string; from_nodes: number[]; to_nodes: number[]; bytes: number }[];
  blocked: Blocked[];
}

export interface Move {
  group: string;
  replica_id: number;
  from_node: number;
  to_node: number;
  bytes: number;
}

export interface Rebalance {
  begun: Move[];
  under_way: Move[];
  planned: Move[];
  unreachable_nodes: number[];
  leaders?: { group: string; from_node: number; to_node: number }[];
}

export interface Moves {
  moves: {
    group: string;
    from_nodes: number[];
    to_nodes: number[];
    state: string;
    reason?: string;
    bytes_done: number;
    bytes_total: number;
    bytes_per_second: number;
    waits_for: string;
    stalled?: boolean;
  }[];
  draining: { node: number; replicas: number; leaders: number; blocked: Blocked[] }[];
}

export interface Snapshots {
  snapshots: { node?: number; group: string; topic: string; partition: number; index: number; leader: boolean; error?: string }[];
  archived?: { url: string; error?: string; snapshots: { group: string; index: number; modified: string; object: string }[] };
}

/** The snapshots that the nodes have taken, and the nodes that have not. */
export interface TakenSnapshots {
  snapshots: Snapshots["snapshots"];
  failed_nodes: { node: number; error: string }[];
}

export interface Transactions {
  transactions: {
    transactional_id: string;
    state: One<typeof transactionStates>;
    since: string | null;
    timeout_ms: number;
    producer_id: number;
    producer_epoch: number;
    coordinator: number;
    partitions: string[];
  }[];
  /** Why transactions are missing. */
  error?: string;
}

export interface Security {
  node: number;
  listeners: { name: string; address: string; accepts: string; client_cert: string }[];
  raft_tls: string;
  admin_security: One<typeof adminSecurities>;
  acl_mode: One<typeof aclModes>;
  certificates: { file: string; names: string[]; expires: string; error?: string }[];
}

export interface Users {
  users: { user: string; superuser: boolean; mechanisms: string[] }[];
}

export interface Acls {
  acls: {
    permission: One<typeof permissions>;
    principal: string;
    operation: string;
    resource: string;
    name: string;
    pattern: One<typeof patterns>;
    host: string;
  }[];
}

export interface Quotas {
  quotas: { user?: string; client_id?: string; ip?: string; limits: Record<string, number> }[];
}

export type CopyState = One<typeof copyStates>;

export interface Mirror {
  name: string;
  from: string[];
  cluster: string;
  software?: string;
  include: string[];
  exclude: string[];
  max_rate: number;
  forward: boolean;
  login?: boolean;
  problems?: string[];
  bytes_per_second: number;
  topics: MirrorTopic[];
  skipped?: SkippedTopic[];
  groups: MirrorGroup[];
}

export interface SkippedTopic {
  topic: string;
  reason: string;
}

export interface MirrorTopic {
  topic: string;
  state: CopyState;
  reason?: string;
  problem?: string;
  partitions: number;
  lag_records: number;
  lag_seconds: number;
  percent: number;
  seconds_left?: number;
  obstacles?: string[];
  failure?: string;
  switched: boolean;
  closing?: boolean;
  late_records: number;
  details?: MirrorPartition[];
}

/** Node is 0 if no leader has answered. The facts about the source are -1 if they are unknown. */
export interface MirrorPartition {
  partition: number;
  node: number;
  end: number;
  source_start: number;
  source_end: number;
  heard_seconds: number;
  in_step: boolean;
  open_transaction?: boolean;
  switched?: boolean;
  problem?: string;
}

export interface MirrorGroup {
  group: string;
  here: boolean;
  members_here: number;
  members_there: number;
  waiting?: string;
  problem?: string;
  topics: string[];
}

export interface MirrorChanged {
  topics: string[];
  warnings?: string[];
}

/** The part of /v1/cluster that names the mirror of a topic. */
export interface Copies {
  topics: { topic: string; copy?: { mirror: string } }[];
}
