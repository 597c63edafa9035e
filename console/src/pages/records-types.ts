/** A key or value that begins with the id of a schema. It has either JSON, which may be cut, or an error. */
export interface Decoded {
  schema_id: number;
  json?: string;
  json_bytes?: number;
  error?: string;
}

/** The state of a transaction that is not committed. */
export type Outcome = "aborted" | "open" | "unknown";

/** Keys and values are in base64, and may be cut. The fields that end in _bytes have their full lengths. */
export interface StoredRecord {
  partition: number;
  offset: number;
  time: string;
  timestamp_ms: number;
  key: string | null;
  key_bytes: number;
  key_decoded?: Decoded;
  value: string | null;
  value_bytes: number;
  value_decoded?: Decoded;
  headers: { key: string; value: string | null; value_bytes: number }[];
  header_count: number;
  transaction?: Outcome;
}

/** A timestamp after the year 9999 has no date. Usually a producer has sent microseconds then. */
export const hasDate = (r: StoredRecord): boolean => Date.parse(r.time) === r.timestamp_ms;

/** Counts the records that a search could not check in full for one cause, and names the first one. */
export interface Doubt {
  cause: string;
  records: number;
  partition: number;
  offset: number;
}

export interface Records {
  records: StoredRecord[];
  errors?: { partition: number; error: string }[];
  warnings?: string[];
  doubts?: Doubt[];
  /** A sentence for each part of the conditions that no record of this answer has. */
  absent?: string[];
  /** Newer records than these may exist. */
  partial?: boolean;
  scanned: number;
  scanned_bytes: number;
  left: number;
  skipped?: number;
  schemas?: boolean;
  next?: string;
  end: boolean;
}

export interface Sent {
  warnings?: string[];
  partition: number;
  offset: number;
}
