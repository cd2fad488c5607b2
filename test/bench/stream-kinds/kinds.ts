/** The streams of `stream-kinds`, on the build that TK_BENCH_CHECKOUT names. Worker threads load this file too. */

import type * as Streams from 'threadkeeper/streams';
import { importEntry, THIS_CHECKOUT } from '../../support/releases.ts';

export const CHECKOUT = process.env.TK_BENCH_CHECKOUT ?? THIS_CHECKOUT;
const { definePipeline } = await importEntry<typeof Streams>(CHECKOUT, './streams');
const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const START_MS = Date.UTC(2025, 2, 3);
const CITIES = ['Zürich', 'São Paulo', '東京', 'Lagos', 'Kraków', 'Québec', 'İzmir', 'Oslo'];

interface Trip {
  readonly city: string;
  readonly fare: { readonly cents: number; readonly currency: string };
  readonly km: number;
  readonly stops: readonly (readonly [number, number])[];
}

/** A trip ends every two seconds, and a few drivers have most of them. @param lateShare  so many come up to two hours late */
export function tripsOf(count: number, lateShare = 0) {
  let seed = 11;
  const random = (): number => {
    seed = (Math.imul(seed, 1103515245) + 12345) >>> 0;
    return seed / 2 ** 32;
  };
  return Array.from({ length: count }, (_, at) => {
    const driver = Math.floor(5000 * random() ** 3);
    const lateMs = random() < lateShare ? Math.floor(2 * HOUR * random()) : 0;
    const data: Trip = {
      city: CITIES[Math.floor(CITIES.length * random())] as string,
      fare: { cents: 300 + Math.floor(4000 * random()), currency: 'EUR' },
      km: Math.round(300 * random()) / 10,
      stops: Array.from({ length: 2 + (at % 3) }, () => [+(90 * random()).toFixed(5), +(180 * random()).toFixed(5)]),
    };
    const time = new Date(START_MS + 2000 * at - lateMs).toISOString();
    return { type: 'trip.ended', partitionkey: `driver-${driver}`, time, data };
  });
}

type Trips = Streams.Stream<Trip>;
const centsOf = (trip: Trip): number => trip.fare.cents;
const TOTALS = { trips: { by: 'count' }, cents: { by: 'sum', of: centsOf } } as const;
const earnings = (trips: Trips) => trips.scan((total, trip) => total + centsOf(trip), 0).keep();
const hourly = (trips: Trips) =>
  trips
    .keyBy(({ city }) => city)
    .window({ tumbling: { sizeMs: HOUR } })
    .aggregate(TOTALS)
    .keep({ historyMs: 400 * DAY });

const STEPS = {
  backfill: hourly,
  reprocess: hourly,
  late: hourly,
  groupBy: (trips: Trips) =>
    trips
      .groupBy(({ city }) => city)
      .aggregate(TOTALS)
      .keep(),
  sessions: (trips: Trips) =>
    trips
      .window({ session: { gapMs: 20 * MINUTE } })
      .aggregate(TOTALS)
      .to('results'),
  process: (trips: Trips) =>
    trips
      .process({
        handle: ({ km }, { state: sum = 0 }: { readonly state?: number | undefined }) => ({
          state: sum + km,
          timers: { rest: { afterMs: HOUR } },
        }),
        onTimer: (_, { state }) => ({ state: null, emit: [{ km: state }] }),
      })
      .to('results'),
  mapAsync: (trips: Trips) => earnings(trips.mapAsync(async (trip) => ({ ...trip, km: trip.km + 1 }))),
  to: (trips: Trips) =>
    trips
      .filter(({ km }) => km > 3)
      .map(({ city, fare, km }) => ({ city, centsPerKm: fare.cents / km }))
      .to('results'),
  threads: earnings,
  kit: hourly,
};

export type Kind = keyof typeof STEPS;
export const KINDS = Object.keys(STEPS) as Kind[];

export function streamOf(kind: Kind, name: string, options: Streams.PipelineOptions = {}): Streams.PipelineDefinition {
  return definePipeline(name, (from) => STEPS[kind](from('trips') as Trips), options);
}

export const [warmThreads, threads] = ['warm', 'measured'].map((name) =>
  streamOf('threads', name, { threads: 2, file: import.meta.url }),
);
