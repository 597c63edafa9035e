export interface DiffLine {
  kind: "same" | "removed" | "added";
  text: string;
}

/** The comparison needs two bytes for each pair of lines. With more pairs, all lines between the equal ends differ. */
const maxPairs = 16_000_000;

/** Returns the lines of both texts, with as few removed and added ones as possible. */
export function diff(before: string[], after: string[]): DiffLine[] {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  while (head < shorter && before[head] === after[head]) head++;
  let tail = 0;
  while (tail < shorter - head && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const [a, b] = [before.slice(head, before.length - tail), after.slice(head, after.length - tail)];
  const middle = a.length * b.length > maxPairs ? [...as("removed", a), ...as("added", b)] : compare(a, b);
  return [...as("same", before.slice(0, head)), ...middle, ...as("same", before.slice(before.length - tail))];
}

const as = (kind: DiffLine["kind"], lines: string[]): DiffLine[] => lines.map((text) => ({ kind, text }));

/** Follows the longest common subsequence. */
function compare(a: string[], b: string[]): DiffLine[] {
  const columns = b.length + 1;
  const lengths = new Uint16Array((a.length + 1) * columns);
  const common = (i: number, j: number) => lengths[i * columns + j] ?? 0;
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      lengths[i * columns + j] = a[i] === b[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1));
    }
  }
  const lines: DiffLine[] = [];
  let [i, j] = [0, 0];
  while (i < a.length && j < b.length) {
    const kind = a[i] === b[j] ? "same" : common(i + 1, j) >= common(i, j + 1) ? "removed" : "added";
    lines.push({ kind, text: (kind === "added" ? b[j] : a[i]) ?? "" });
    if (kind !== "added") i++;
    if (kind !== "removed") j++;
  }
  return [...lines, ...as("removed", a.slice(i)), ...as("added", b.slice(j))];
}

/** Replaces the equal lines that are far from each change by their number. */
export function fold(lines: DiffLine[], around: number): (DiffLine | number)[] {
  const shown: (DiffLine | number)[] = [];
  lines.forEach((line, i) => {
    const near = lines.slice(Math.max(0, i - around), i + around + 1).some((other) => other.kind !== "same");
    const previous = shown.at(-1);
    if (near) shown.push(line);
    else if (typeof previous === "number") shown[shown.length - 1] = previous + 1;
    else shown.push(1);
  });
  return shown;
}
