import { type Loaded, items, useLoaded, withQuery } from "./api";
import type { History } from "./types";

const path = "/v1/history";
const points = 360;

/** The values of the last hour. After the first answer the page asks only for new values. */
export const useHistory = (): Loaded<History> =>
  useLoaded<History>(path, 10, {
    path: (old) => withQuery<"GetHistory">(path, { since: items(old.times).at(-1) }),
    merge,
  });

function merge(old: History, fresh: History): History {
  const nodes = items(fresh.nodes).map((node) => {
    const before = items(old.nodes).find((n) => n.node === node.node)?.series ?? {};
    const names = new Set([...Object.keys(before), ...Object.keys(node.series ?? {})]);
    const series: Record<string, (number | null)[]> = {};
    for (const name of names) {
      const values = [...(before[name] ?? items(old.times).map(() => null)), ...(node.series?.[name] ?? items(fresh.times).map(() => null))];
      series[name] = values.slice(-points);
    }
    return { ...node, series };
  });
  return { ...fresh, times: [...items(old.times), ...items(fresh.times)].slice(-points), nodes };
}
