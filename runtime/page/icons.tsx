/** Line icons on a grid of 16 × 16. They only decorate: a text is always next to them. */

import type { JSX } from 'preact';

const PATHS = {
  brand: 'M3.5 2h9M3.5 14h9M5 2v12M11 2v12M5 6.5l6-2M5 9l6-2M5 11.5l6-2',
  pipelines: 'M1.5 6h4v4h-4zM10.5 2h4v4h-4zM10.5 10h4v4h-4zM5.5 8H8M10.5 4H8v8h2.5',
  runs: 'M2 4l1.3 1.3L5.6 2.7M8 4h6M2 8.5l1.3 1.3l2.3-2.6M8 8.5h6M3.2 13h.8M8 13h6',
  label: 'M2 2h5.5l6.5 6.5L8.5 14L2 7.5zM5 5h.1',
  topics: 'M1.5 4.5h13v7h-13zM5 4.5v7M8 4.5v7M11 4.5v7',
  groups:
    'M6 7.5a2.5 2.5 0 1 0 0-5a2.5 2.5 0 0 0 0 5M1.5 13.5a4.5 3.5 0 0 1 9 0M11 3a2.4 2.4 0 0 1 0 4.2M12.5 10.3a3.5 3.5 0 0 1 2 3.2',
  letters: 'M1.5 3.5h13v9h-13zM1.5 4.5L8 9l6.5-4.5',
  schemas: 'M6 2.5c-3 0 0 5.5-3.5 5.5C6 8 3 13.5 6 13.5M10 2.5c3 0 0 5.5 3.5 5.5C10 8 13 13.5 10 13.5',
  schedules: 'M8 14a6 6 0 1 0 0-12a6 6 0 0 0 0 12M8 4.5V8l2.5 1.5',
  tree: 'M2 2h6v3H2zM4 5v7.5h4M4 8.5h4M8 8.5h6M8 12.5h6',
  sessions: 'M2 5h12l-3-3M14 11H2l3 3',
  replicas: 'M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.75H5M4.5 11.25H5',
  config: 'M2 4h12M2 8h12M2 12h12M5 2.5v3M11 6.5v3M7 10.5v3',
  log: 'M2.5 3.5h11M2.5 6.5h8M2.5 9.5h11M2.5 12.5h6',
  table: 'M2 3h12v10H2zM2 6.5h12M6 3v10',
  tables: 'M2 3h12v10H2zM2 6.5h12M2 9.75h12M6 3v10M10 3v10',
  history: 'M3 13.5v-4M6.3 13.5v-8M9.7 13.5v-6M13 13.5v-11',
  generator: 'M9 1.5L3 9h4.5L7 14.5L13 7H8.5z',
  search: 'M7 12a5 5 0 1 0 0-10a5 5 0 0 0 0 10M10.7 10.7L14 14',
  check: 'M3.5 8.5l3 3l6-7',
  cross: 'M4.5 4.5l7 7M11.5 4.5l-7 7',
  dots: 'M3.5 8H4M7.75 8h.5M12 8h.5',
  edit: 'M3 13l.6-3L11 2.6L13.4 5L6 12.4z',
  undo: 'M5.5 3.5l-3 3l3 3M2.5 6.5H10a3 3 0 0 1 0 6H7',
  arrow: 'M3 3v4a2 2 0 0 0 2 2h8M10 6l3 3l-3 3',
  good: 'M8 14.5a6.5 6.5 0 1 0 0-13a6.5 6.5 0 0 0 0 13M5.2 8.2l2 2l3.6-4.2',
  warn: 'M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.1',
  bad: 'M8 14.5a6.5 6.5 0 1 0 0-13a6.5 6.5 0 0 0 0 13M8 4.5v4M8 11v.1',
  info: 'M8 14.5a6.5 6.5 0 1 0 0-13a6.5 6.5 0 0 0 0 13M8 7.5V11M8 5v.1',
  quiet: 'M8 14.5a6.5 6.5 0 1 0 0-13a6.5 6.5 0 0 0 0 13M5.5 8h5',
} as const;

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { readonly name: IconName }): JSX.Element {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
