import type { Tone } from "./parts";

export type Values = (number | null)[];

const [width, height] = [84, 20];

/** A small chart for a row of a list. It begins at the first known value. The text beside it must say what it shows. */
export function Spark(props: { values: Values; tone?: Tone }) {
  const values = props.values.slice(Math.max(0, props.values.findIndex((v) => v !== null)));
  const highest = Math.max(1, ...values.map(Number));
  let [line, area] = ["", ""];
  values.forEach((v, i) => {
    if (v === null) return;
    const x = ((width * i) / Math.max(1, values.length - 1)).toFixed(1);
    const point = `${x} ${(height - (height - 2) * (v / highest)).toFixed(1)}`;
    const begins = typeof values[i - 1] !== "number";
    line += (begins ? "M" : "L") + point;
    area += `${begins ? `M${x} ${height}` : ""}L${point}${typeof values[i + 1] === "number" ? "" : `V${height}z`}`;
  });
  return (
    <svg class={`spark ${props.tone ?? ""}`} width={width} height={height} aria-hidden="true">
      <path class="area" d={area} />
      <path d={line} />
    </svg>
  );
}
