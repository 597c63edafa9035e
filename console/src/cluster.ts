import { createContext } from "preact";
import { useContext } from "preact/hooks";
import { items } from "./api";
import { command } from "./format";
import type { Overview } from "./types";

/** The newest overview of the cluster, for every page. */
export const Cluster = createContext<Overview | undefined>(undefined);

/** An overview that could not be renewed. It no longer tells that anything works. */
export const outdated = (overview: Overview): Overview => ({
  ...overview,
  healthy: false,
  clients: undefined,
  incident: undefined,
  survival: undefined,
  backup_state: overview.backup ? { ...overview.backup_state, state: "unknown" } : overview.backup_state,
  nodes: items(overview.nodes).map((n) => (n.state === "unreachable" ? n : { ...n, state: "unknown", disk: undefined, return: undefined })),
});

/** Whether an error concerns a topic. It is false for a user who may not see the cluster's health. */
export const useAffected = (topic: string): boolean => items(useContext(Cluster)?.affected_topics).includes(topic);

/** Returns why a list may lack items. As in Kafka, a shard without a coordinator is left out without an error. */
export function useListGap(shards: "__consumer_offsets" | "__transaction_state", error?: string): string | undefined {
  return useAffected(shards) ? "Coordinators are unavailable, so this list may be incomplete." : error;
}

/** Returns a function that makes command lines for this cluster. They need no address if the default one is right. */
export function useCommand(): (words: string[], names?: string[], flags?: string[]) => string {
  const cluster = useContext(Cluster);
  const address = items(cluster?.nodes).find((n) => n.node === cluster?.node)?.kafka;
  const bootstrap = address && address !== "127.0.0.1:9092" ? ["--bootstrap", address] : [];
  return (words, names = [], flags = []) => command(words, names, [...flags, ...bootstrap]);
}
