/** The queries of examples/nexmark, and their answers by plain computation. */

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { EventInit } from '../../core/events/envelope/envelope.ts';
import { packageUrl } from '../../runtime/kit/own-files.ts';

const FOLDER = packageUrl('examples/nexmark/');
const DIRECTORY = fileURLToPath(FOLDER);
export const SOURCE_FILE = `${DIRECTORY}source.mjs`;

type Fields = Readonly<
  Record<'id' | 'seller' | 'category' | 'auction' | 'bidder' | 'price', number> & Record<'name' | 'state', string>
>;
type SiteEvent = EventInit & { readonly time: string; readonly data: Fields };
type Row = Fields & { readonly ms: number };
type Result<Data = object> = readonly [ms: number, data: Data];

const source: { eventsOf(seed: number, second: number): SiteEvent[] } = await import(
  new URL('source.mjs', FOLDER).href
);
export const { eventsOf } = source;
export const SECONDS = Array.from({ length: 60 }, (_, second) => eventsOf(1, second));
const START_MS = Date.UTC(2020, 0, 1);
/** Results are compared up to here. The later events close their windows. */
const LAST_MS = START_MS + 30_000;

function rowsOf(type: string): readonly Row[] {
  return SECONDS.flat().flatMap((event) => (event.type === type ? { ...event.data, ms: Date.parse(event.time) } : []));
}

const [persons, auctions, bids] = [rowsOf('person'), rowsOf('auction'), rowsOf('bid')];
const sales = auctions.flatMap((auction) =>
  persons.filter(({ id }) => id === auction.seller).map((person) => ({ auction, person })),
);
const starts = (...seconds: number[]) => seconds.map((second) => START_MS + second * 1000);
const tenSeconds = (rows: readonly Row[], from: number) => rows.filter(({ ms }) => ms >= from && ms < from + 10_000);
const bidOf = ({ auction, bidder, price }: Row) => ({ auction, bidder, price });
const highest = (rows: readonly Row[]) => rows.toSorted((a, b) => b.price - a.price).slice(0, 1);
const saleOf = ({ auction, person }: (typeof sales)[number]): Result => [
  auction.ms,
  { name: person.name, auction: auction.id },
];

function windowOf(key: unknown, from: number, to: number, values: object): Result {
  return [to, { key: String(key), start: new Date(from).toISOString(), end: new Date(to).toISOString(), ...values }];
}

/** @param afterMs  how long after its opening an auction counts */
function meanPrice(category: number, from: number, afterMs = 0): Result {
  const won = tenSeconds(auctions, from - afterMs)
    .filter((auction) => auction.category === category)
    .flatMap(({ id, ms }) => highest(bids.filter((bid) => bid.auction === id && bid.ms <= ms + 3000)));
  return windowOf(category, from, from + 10_000, {
    price: won.reduce((sum, { price }) => sum + price, 0) / won.length,
  });
}

/** @param afterMs  how long after the start of the ten seconds the result's window starts */
function hottest(from: number, afterMs = 0): Result {
  const counts = auctions.map(({ id }) => ({
    auction: String(id),
    bids: tenSeconds(bids, from).filter(({ auction }) => auction === id).length,
  }));
  const [top = {}] = counts.sort((a, b) => b.bids - a.bids || (a.auction < b.auction ? -1 : 1));
  return windowOf('window', from + afterMs, from + afterMs + 5000, top);
}

function sessionsOf({ id }: Row): Result[] {
  const sessions: { from: number; to: number; count: number }[] = [];
  for (const { ms } of bids.filter(({ bidder }) => bidder === id)) {
    const last = sessions.at(-1);
    if (last !== undefined && ms < last.to) Object.assign(last, { to: ms + 3000, count: last.count + 1 });
    else sessions.push({ from: ms, to: ms + 3000, count: 1 });
  }
  return sessions.map(({ from, to, count }) => windowOf(id, from, to, { count }));
}

const ANSWERS: Readonly<Record<string, readonly Result[]>> = {
  q1: bids.map((bid) => [bid.ms, { ...bidOf(bid), price: Math.round(bid.price * 0.908) }]),
  q2: bids
    .filter(({ auction }) => [7, 20, 41, 63].includes(auction))
    .map(({ ms, auction, price }) => [ms, { auction, price }]),
  q3: sales
    .filter(({ auction, person }) => auction.category === 1 && ['OR', 'ID', 'CA'].includes(person.state))
    .map(saleOf),
  q4: starts(0, 10, 20).flatMap((from) => [0, 1, 2].map((category) => meanPrice(category, from))),
  q5: starts(-5, 0, 5, 10, 15, 20, 25).map((from) => hottest(from)),
  q7: starts(0, 10, 20).map((from) =>
    windowOf('bid', from, from + 10_000, { bid: highest(tenSeconds(bids, from)).map(bidOf)[0] }),
  ),
  q8: sales.filter(({ auction, person }) => auction.ms - person.ms <= 10_000).map(saleOf),
  q11: persons.flatMap(sessionsOf),
  q13: bids.map(({ ms, price, auction }) => [ms, { price, category: auctions[auction]?.category }]),
};

/** These two rc files move their results back in time, to the start of an auction or a window. The definitions leave them at the end. */
const DEFINITION_ANSWERS: typeof ANSWERS = {
  ...ANSWERS,
  q4: starts(0, 10, 20).flatMap((from) => [0, 1, 2].map((category) => meanPrice(category, from, 3000))),
  q5: starts(-5, 0, 5, 10, 15, 20).map((from) => hottest(from, 5000)),
};

export const QUERIES = Object.keys(ANSWERS);

function linesOf(results: readonly Result<unknown>[]): readonly string[] {
  return results.flatMap((result) => (result[0] <= LAST_MS ? JSON.stringify(result) : [])).sort();
}

export function expectedLines(query: string): readonly string[] {
  return linesOf(ANSWERS[query] ?? []);
}

export function foundLines(events: readonly EventInit[]): readonly string[] {
  return linesOf(events.map(({ time, data }) => [Date.parse(String(time)), data]));
}

export function definitionFileOf(query: string): string {
  return `${DIRECTORY}${query}.mjs`;
}

/** A definition's window result also has `final`, and its time is the window's last instant. */
export function expectedLinesOfDefinition(query: string): readonly string[] {
  const adapted = ([ms, data]: Result): Result => ('end' in data ? [ms - 1, { ...data, final: true }] : [ms, data]);
  return linesOf((DEFINITION_ANSWERS[query] ?? []).map(adapted));
}

/** The pipelines of a query's rc file, in the order of the flow: its source, its own, and the one that prints. */
export function pipelinesOf(query: string): readonly { readonly name: string; readonly topic: string }[] {
  const text = readFileSync(new URL(`${query}.json`, FOLDER), 'utf8');
  return JSON.parse(text, (_, value) =>
    typeof value === 'string' && value.startsWith('./') ? DIRECTORY + value.slice(2) : value,
  ).pipelines;
}
