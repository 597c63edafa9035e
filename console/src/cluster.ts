import { createContext } from "preact";
import { useContext } from "preact/hooks";
import { items } from "./api";
import { command } from "./format";
import type { Overview } from "./types";

/** The newest overview of the cluster, for every page. */
export const Cluster = createContext<Overview | undefined>(undefined);

/** Returns a function that makes command lines for this cluster. They need no address if the default one is right. */
export function useCommand(): (words: string[], names?: string[], flags?: string[]) => string {
  const cluster = useContext(Cluster);
  const address = items(cluster?.nodes).find((n) => n.node === cluster?.node)?.kafka;
  const bootstrap = address && address !== "127.0.0.1:9092" ? ["--bootstrap", address] : [];
  return (words, names = [], flags = []) => command(words, names, [...flags, ...bootstrap]);
}
