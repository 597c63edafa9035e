import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { clock } from "./format";
import "uplot/dist/uPlot.min.css";

export interface Line {
  title: string;
  values: (number | null)[];
}

interface ChartProps {
  title: string;
  times: number[];
  lines: Line[];
  format: (value: number) => string;
}

const height = 150;

/** A young cluster has few values, so the chart begins with the first of them, but at least five minutes ago. */
function range(u: uPlot, min: number, max: number): [number, number] {
  const [times, ...lines] = u.data;
  const first = times.find((_, i) => lines.some((values) => typeof values[i] === "number")) ?? min;
  return [Math.max(min, Math.min(first, max - 300)), max];
}

/** The first line has an area below it. Two more digits in its hexadecimal color make that transparent. */
const series = (color: string, i: number): uPlot.Series => ({ stroke: color, fill: i === 0 ? `${color}14` : undefined, width: 1.75, points: { show: false } });

/** Draws the chart. point is called with the position in times under the mouse, or null. */
function plot(target: HTMLElement, props: ChartProps, point: (at: number | null) => void): uPlot {
  const style = getComputedStyle(target);
  const color = (name: string) => style.getPropertyValue(name);
  const axis = { stroke: color("--quiet"), grid: { stroke: color("--line"), width: 1 }, ticks: { show: false }, font: `11px ${style.fontFamily}` };
  return new uPlot(
    {
      width: target.clientWidth,
      height,
      series: [{}, ...props.lines.map((_, i) => series(color(`--series-${i + 1}`), i))],
      scales: { x: { range }, y: { range: (_, __, max) => [0, Math.max(max, 1) * 1.1] } },
      axes: [
        { ...axis, grid: { show: false }, size: 28, space: 70, incrs: [60, 120, 300, 600, 900, 1800, 3600], values: (_, times) => times.map((t) => clockAt(t).slice(0, 5)) },
        { ...axis, size: 70, values: (_, values) => values.map(props.format) },
      ],
      cursor: { y: false, drag: { x: false, y: false } },
      legend: { show: false },
      hooks: { setCursor: [(u) => point(u.cursor.idx ?? null)] },
    },
    [props.times, ...props.lines.map((line) => line.values)],
    target,
  );
}

const clockAt = (time: number) => clock(new Date(time * 1000));

function summary(props: ChartProps): string {
  const parts = props.lines.map(({ title, values }) => {
    const known = values.filter((v) => v !== null);
    const last = known.at(-1);
    if (last === undefined) return `${title}: no values`;
    return `${title}: now ${props.format(last)}, highest ${props.format(known.reduce((a, b) => Math.max(a, b)))}`;
  });
  return `${props.title}, last hour. ${parts.join(". ")}.`;
}

/** A chart over time. Screen readers get its present and highest values as text. */
export function Chart(props: ChartProps) {
  const box = useRef<HTMLDivElement>(null);
  const chart = useRef<uPlot>(undefined);
  const [pointed, setPointed] = useState<number | null>(null);
  const latest = useRef(props);
  latest.current = props;
  useEffect(() => {
    const target = box.current;
    if (!target) return;
    const draw = () => {
      chart.current?.destroy();
      chart.current = plot(target, latest.current, setPointed);
    };
    draw();
    void document.fonts.ready.then(() => target.isConnected && draw());
    const resized = new ResizeObserver(() => chart.current?.setSize({ width: target.clientWidth, height }));
    resized.observe(target);
    const dark = matchMedia("(prefers-color-scheme: dark)");
    dark.addEventListener("change", draw);
    return () => {
      resized.disconnect();
      dark.removeEventListener("change", draw);
      chart.current?.destroy();
    };
  }, []);
  useEffect(() => {
    chart.current?.setData([props.times, ...props.lines.map((line) => line.values)]);
  }, [props.times, props.lines]);
  return (
    <figure>
      <figcaption>{props.title}</figcaption>
      <Legend {...props} at={pointed ?? props.times.length - 1} />
      <div ref={box} role="img" aria-label={summary(props)} />
    </figure>
  );
}

/** The values at one time: that under the mouse, otherwise the latest. */
const Legend = (props: ChartProps & { at: number }) => (
  <p class="legend">
    {props.lines.map((line, i) => {
      const value = line.values[props.at] ?? null;
      return (
        <span key={line.title}>
          <span class={`key series-${i + 1}`} />
          {line.title} <strong>{value === null ? "–" : props.format(value)}</strong>
        </span>
      );
    })}
    <span>{clockAt(props.times[props.at] ?? 0)}</span>
  </p>
);
