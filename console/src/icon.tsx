/** The lines of each icon, on a square of 16 by 16. */
const paths = {
  topic: "M2.5 4h11M2.5 8h11M2.5 12h6",
  group: "M6 7.5a2.25 2.25 0 1 0 0-4.5a2.25 2.25 0 0 0 0 4.5M2 13.5c0-4.5 8-4.5 8 0M10.5 3.2c2.3.7 2.3 3.4 0 4.1M12 10.3c1.3.5 2 1.6 2 3.2",
  schema: "M6 2.5c-3.3 0-.5 5.5-3.8 5.5 3.3 0 .5 5.5 3.8 5.5M10 2.5c3.3 0 .5 5.5 3.8 5.5-3.3 0-.5 5.5-3.8 5.5",
  overview: "M1.5 8.5h3l2-5.5 3 10 2-4.5h3",
  client: "M2 3h12v8H2zM8 11v2.5M5 13.5h6",
  mirror: "M5.5 5.5h8v8h-8zM2.5 10.5v-8h8",
  transfer: "M2.5 5h11L11 2.5M13.5 11h-11L5 13.5",
  backup: "M2 3h12v3H2zM3 6v7.5h10V6M6.5 9h3",
  transaction: "M1.5 8h3.75m5.5 0h3.75M8 10.75a2.75 2.75 0 1 0 0-5.5a2.75 2.75 0 0 0 0 5.5",
  security: "M8 2l5.25 1.75c0 5-1 8.25-5.25 10.5C3.75 12 2.75 8.75 2.75 3.75z",
  user: "M8 7.5a2.5 2.5 0 1 0 0-5a2.5 2.5 0 0 0 0 5M3 14c0-5 10-5 10 0",
  search: "M7 11.5a4.5 4.5 0 1 0 0-9a4.5 4.5 0 0 0 0 9M10.5 10.5L14 14",
  more: "M4 6l4 4 4-4",
  plus: "M8 3v10M3 8h10",
  close: "M4.5 4.5l7 7m0-7l-7 7",
  pause: "M5.5 3.5v9m5-9v9",
  play: "M5 3l8 5-8 5z",
  refresh: "M13 9a5 5 0 1 1-1.4-4.6L13 6m0-3.5V6H9.5",
  options: "M2 5h6m3 0h3M2 11h3m3 0h6M8 3.5h3v3H8zM5 9.5h3v3H5z",
  columns: "M2.5 3h11v10h-11zM6.2 3v10M9.8 3v10",
  command: "M3 4.5L6.5 8 3 11.5M8.5 12H13",
  save: "M8 2.5V10M5 7.5l3 3 3-3M3 13.5h10",
  action: "M9 1.5L3 9h4.5L7 14.5L13 7H8.5z",
  good: "M8 14.25a6.25 6.25 0 1 0 0-12.5a6.25 6.25 0 0 0 0 12.5M5.5 8.25l1.75 1.75 3.25-3.75",
  alert: "M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.01",
};

export type IconName = keyof typeof paths;

/** An icon only adorns a text, so screen readers skip it. */
export const Icon = (props: { name: IconName }) => (
  <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
    <path d={paths[props.name]} />
  </svg>
);
