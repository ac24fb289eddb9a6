import type { VNode } from "preact";

/** Strokes on a grid of 24. */
const PATHS = {
  roost: "M3 12l9-8 9 8M6 10v10h12V10M12 11a2.5 2.5 0 1 0 .01 0",
  overview: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
  devices: "M6 6h12v12H6zM10 10h4v4h-4zM9 3v3m6-3v3M9 18v3m6-3v3M3 9h3m-3 6h3m12-6h3m-3 6h3",
  fleet: "M3 5h18v14H3zm0 5h18M3 14.5h18M10 5v14",
  reports: "M4 4v16h16M9 16v-4m4.5 4V7M18 16v-6",
  live: "M2 12h4l3-8 6 16 3-8h4",
  queries: "M4 6l6 6-6 6m9 0h7",
  jobs: "M4 7l2 2 3-4M4 17l2 2 3-4m4-8h7m-7 10h7",
  enrollments: "M4 4h16v16H4zm8 4v8m-4-4h8",
  routes: "M3 12h6l5-6h7m-3-3l3 3-3 3m-9 3l5 6h7m-3-3l3 3-3 3",
  load: "M5 19a9 9 0 1 1 14 0m-7-5l4-5",
  files: "M6 3h8l5 5v13H6zm7 0v6h6",
  tunnels: "M3 20v-7a9 9 0 0 1 18 0v7h-5v-7a4 4 0 0 0-8 0v7z",
  operations: "M8 6h13M8 12h13M8 18h13M3 6h1m-1 6h1m-1 6h1",
  cluster: "M3 4h18v7H3zm0 10h18v7H3zm4-6.5h1m-1 10h1",
  hubs: "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5",
  access: "M12 3l8 3v6c0 4-3 8-8 9-5-1-8-5-8-9V6z",
  alarms: "M4 17l2-3v-4a6 6 0 0 1 12 0v4l2 3zm6 4h4",
  configurations: "M8 8h12v12H8zM4 16V4h12m-4 10h4",
  retained: "M6 3h12v18l-6-5-6 5z",
  settings: "M3 7h18M3 17h18M9 4v6m6 4v6",
  search: "M11 4a7 7 0 1 0 .01 0M16 16l5 5",
  menu: "M4 6h16M4 12h16M4 18h16",
  theme: "M12 3a9 9 0 1 0 9 9 6.4 6.4 0 0 1-9-9",
  keyboard: "M2 6h20v12H2zm4 4h1m4.5 0h1m4.5 0h1M8 14h8",
  manual: "M12 6c-2-2-6-2-9-1v14c3-1 7-1 9 1 2-2 6-2 9-1V5c-3-1-7-1-9 1v14",
  out: "M10 4H5v16h5m5-12l4 4-4 4m-5-4h9",
  good: "M12 3a9 9 0 1 0 .01 0M8 12l3 3 5-6",
  warn: "M12 3l10 17H2zm0 7v4m0 3v.01",
  bad: "M12 3a9 9 0 1 0 .01 0M9 9l6 6m0-6l-6 6",
  info: "M12 3a9 9 0 1 0 .01 0M12 11v5m0-8v.01",
  idle: "M12 3a9 9 0 1 0 .01 0M8 12h8",
};

export type IconName = keyof typeof PATHS;

export const Icon = ({ name }: { name: IconName }): VNode => (
  <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
    <path d={PATHS[name]} />
  </svg>
);
