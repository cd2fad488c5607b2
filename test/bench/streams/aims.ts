/** How much processor time streams should take, as a multiple of that of Kafka Streams or of release 0.2.0. */

import { markdownTable, showNumber, spreadOf } from '../spread.ts';
import {
  DASHBOARDS,
  type DashboardLoad,
  type Figures,
  isQuery,
  microsTitleOf,
  QUERIES,
  type Query,
} from './contracts.ts';

/** The release that the dashboards' aims refer to. */
export const AIMS_RELEASE = '0.2.0';
export const RIVAL = 'Kafka Streams';

export const AIMS: readonly { readonly load: Query | DashboardLoad; readonly aim: number }[] = [
  { load: 'scan', aim: 0.5 },
  { load: 'tumbling', aim: 0.4 },
  { load: 'rekeyed', aim: 0.5 },
  { load: 'lookup', aim: 0.7 },
  { load: 'join', aim: 0.7 },
  { load: 'dashboard', aim: 0.12 },
  { load: 'sites', aim: 0.12 },
  { load: 'backfill', aim: 0.25 },
  { load: 'live-20', aim: 0.55 },
  { load: 'live-2000', aim: 0.55 },
];

/** @returns null if the sides have measured none of these loads */
export function aimsTable(sides: readonly { readonly name: string; readonly figures: Figures }[]): string | null {
  const rows = AIMS.flatMap(({ load, aim }) => {
    const title = isQuery(load) ? QUERIES[load].title : DASHBOARDS[load];
    const [ours, ...others] = ['ours', AIMS_RELEASE, RIVAL].map(
      (side) => spreadOf(sides.find(({ name }) => name === side)?.figures[microsTitleOf(title)] ?? [])?.median,
    );
    if (ours === undefined) return [];
    const ratios = others.map((theirs) => (theirs === undefined ? '–' : showNumber(ours / theirs)));
    return [[title, ...ratios, `${aim} of ${isQuery(load) ? RIVAL : AIMS_RELEASE}`]];
  });
  const head = ['our processor time, as a multiple', `of ${AIMS_RELEASE}`, `of ${RIVAL}`, 'aim'];
  return rows.length === 0 ? null : markdownTable([head, ...rows]);
}
