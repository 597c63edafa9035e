import { createContext } from "preact";
import { useContext } from "preact/hooks";

/** The setting cluster.name. Each user who has logged in gets it. */
export const ClusterName = createContext("");

/** Names the cluster in a dialog that changes something. */
export function InCluster() {
  const name = useContext(ClusterName);
  if (!name) return null;
  return (
    <p>
      In the cluster <strong class="cluster-name" data-name={name}>{name}</strong>
    </p>
  );
}
