/**
 * Exactly once, whatever is killed: seeded events go through a topic of the event log to a handler on pool threads, which counts
 * each key into a znode and passes the events on to a second topic. Replica threads, handler threads and the whole process are
 * killed by a plan, and started again on the same directories; in the end znodes and topics are read in a life of its own, and
 * must be exact. Used by CI with few events and by `npm run soak -- exactly-once` with many.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Configuration } from '../../runtime/app/config/configuration.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { type KafkaCopier, startKafkaCopier } from '../support/kafka-copier.ts';
import { KilledService } from '../support/killed-service.ts';
import { testPlugin } from '../support/pipelines.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { consumedBy, hasReadAll, isThrough, readVisible } from '../support/topic-progress.ts';
import { carryOut } from './carry-out.ts';
import { type Hardships, NO_HARDSHIPS, processUnder } from './hardships.ts';
import { type KillCounts, type KillKind, type PlannedKill, planKills } from './kill-plan.ts';
import { differencesOf, type KeyTally, TallyVerdict } from './tally-verdict.ts';

export interface ExactlyOnceOptions {
  readonly events: number;
  readonly seed: number;
  readonly kills: KillCounts;
  readonly keys: number;
  /** Default: none. */
  readonly hardships?: Hardships;
  /** Whether a Kafka client copies the second topic to a third one meanwhile, in transactions. Needs a Java runtime. */
  readonly hasKafkaClient?: boolean;
  readonly onProgress?: (progress: Progress) => void;
}

export interface Progress {
  readonly consumed: number;
  readonly kills: number;
  readonly lives: number;
}

export interface ExactlyOnceReport {
  readonly kills: KillCounts;
  /** Times that the process was started. */
  readonly lives: number;
  /** Until the last event was settled. */
  readonly seconds: number;
  readonly eventsPerSecond: number;
  readonly serviceRssMaxMiB: number;
  readonly verifierRssMiB: number;
  /** None: totals, keys and orders are exact. */
  readonly faults: readonly string[];
}

const PARTITIONS = 6;
const PLACE = { group: 'tally', topic: 'counted', partitions: PARTITIONS };
const COPY = { from: 'tallied', to: 'copied', group: 'copier' };
const REPLICAS = 3;
/** Between two looks at how far it has come: each of them is a dozen reads. */
const LOOK_EVERY_MS = 50;

export async function exactlyOnceRun(options: ExactlyOnceOptions): Promise<ExactlyOnceReport> {
  const directory = makeTemporaryDirectory('exactly-once');
  const { hardships = NO_HARDSHIPS, hasKafkaClient = false } = options;
  const kafkaPort = hasKafkaClient ? await findFreePortRun(REPLICAS) : null;
  const config = configOf(options, { directory: directory.path, kafkaPort });
  const service = new KilledService({ directory: directory.path, config, process: processUnder(hardships) });
  const plan = planKills({ ...options, counts: options.kills });
  const startMs = performance.now();
  let copier: KafkaCopier | null = null;
  try {
    if (kafkaPort !== null) copier = startKafkaCopier({ address: `127.0.0.1:${kafkaPort}`, ...COPY });
    const kills = await killBy(plan, service, { ...options, directory: directory.path });
    allow(directory.path, options.events);
    const isThroughAll = (): Promise<boolean> => isThrough(service, PLACE, options.events);
    await untilReached(service, isThroughAll, { ...options, kills: plan.length });
    const seconds = (performance.now() - startMs) / 1000;
    if (copier !== null) {
      const place = { group: COPY.group, topic: COPY.from };
      await service.until('the end of the copy', () => hasReadAll(service.clientPort, place));
      await copier.close();
    }
    const exitCode = await service.stop();
    const stopFault = exitCode === 0 ? [] : [`the service was stopped and ended with ${exitCode}`];
    const copies = hasKafkaClient ? [COPY.from, COPY.to] : [COPY.from];
    const faults = await faultsIn({ ensemble: config.ensemble }, { events: options.events, copies });
    return {
      kills,
      lives: service.lives,
      seconds,
      eventsPerSecond: Math.round(options.events / seconds),
      serviceRssMaxMiB: Math.round(service.rssMaxMiB),
      verifierRssMiB: Math.round(process.memoryUsage.rss() / (1 << 20)),
      faults: [...stopFault, ...faults],
    };
  } catch (error) {
    if (copier === null || copier.errors === '') throw error;
    throw new Error(`${String(error)}\nthe Kafka client has said:\n${copier.errors.slice(-4000)}`, { cause: error });
  } finally {
    await copier?.close();
    await service.kill9();
    directory.remove();
  }
}

function configOf(
  { events, seed, keys }: ExactlyOnceOptions,
  { directory, kafkaPort }: { readonly directory: string; readonly kafkaPort: number | null },
) {
  // Small segments and short logs, so that kills meet new files and snapshots as well.
  const log = { use: 'log', options: { partitions: PARTITIONS, segmentBytes: 1 << 20 } };
  return {
    ensemble: {
      clientPort: 0,
      replicas: REPLICAS,
      dataDir: join(directory, 'data'),
      snapCount: 2000,
      ...(kafkaPort === null ? {} : { kafkaPort }),
    },
    pipelines: [
      {
        name: PLACE.group,
        topic: PLACE.topic,
        generator: { use: testPlugin('gated-generator'), options: { seed, count: events, keys } },
        propagator: log,
        handler: {
          use: testPlugin('tallying-handler'),
          threads: 2,
          // An event that is with a thread when it is killed has had an attempt, and is not to blame.
          retry: { attempts: 30, delayMs: 5, maxDelayMs: 50 },
          deadLetter: { topic: 'dead' },
        },
      },
      { name: 'tallied', topic: 'tallied', propagator: log },
      { name: 'copied', topic: 'copied', propagator: log },
    ],
  };
}

interface RunPlace extends ExactlyOnceOptions {
  readonly directory: string;
}

async function killBy(plan: readonly PlannedKill[], service: KilledService, options: RunPlace): Promise<KillCounts> {
  const done: Record<KillKind, number> = {
    process: 0,
    start: 0,
    leader: 0,
    replica: 0,
    majority: 0,
    freeze: 0,
    handler: 0,
  };
  allow(options.directory, 0);
  await service.start();
  for (const [index, kill] of plan.entries()) {
    allow(options.directory, kill.allowedEvents);
    await untilReached(service, (consumed) => consumed >= kill.atEvents, { ...options, kills: index });
    await delay(kill.pauseMs);
    await carryOut(kill, service, options.directory);
    done[kill.kind] += 1;
  }
  return done;
}

/** Lets the generator come so far. */
function allow(directory: string, events: number): void {
  writeFileSync(join(directory, 'allowed'), String(events));
}

interface Reached {
  readonly kills: number;
  readonly hardships?: Hardships;
  readonly onProgress?: ExactlyOnceOptions['onProgress'];
}

/** However long it takes, as long as something is consumed now and then. */
async function untilReached(
  service: KilledService,
  isReached: (consumed: number) => boolean | Promise<boolean>,
  { kills, hardships = NO_HARDSHIPS, onProgress }: Reached,
): Promise<void> {
  for (let before = -1, isDone = false; !isDone;) {
    let consumed = 0;
    await service.until(`something behind offset ${before} of the topic`, async () => {
      consumed = await consumedBy(service.clientPort, PLACE);
      isDone = await isReached(consumed);
      return isDone || consumed > before;
    });
    // Not before something has moved: a start that finds no descriptor ends, and says so.
    if (hardships.fewDescriptors && before >= 0 && !isDone) service.runOutOfDescriptors();
    before = consumed;
    onProgress?.({ consumed, kills, lives: service.lives });
    if (!isDone) await delay(LOOK_EVERY_MS);
  }
}

/** @param copies  topics that say the same as the first one */
async function faultsIn(
  config: Configuration,
  { events, copies }: { readonly events: number; readonly copies: readonly string[] },
): Promise<readonly string[]> {
  const runtime = await start({ config, log: () => undefined });
  try {
    const counted = new TallyVerdict(PLACE.topic, events);
    await readVisible(runtime, PLACE.topic, (delivery) => counted.take(delivery));
    const copyFaults: string[] = [];
    for (const copy of copies) {
      const copied = new TallyVerdict(copy, events);
      await readVisible(runtime, copy, (delivery) => copied.take(delivery));
      copyFaults.push(...copied.faults, ...differencesOf(copied.tallies, counted.tallies, `topic ${copy}`));
    }
    const dead: unknown[] = [];
    await readVisible(runtime, 'dead', ({ event }) => dead.push(event.data));
    return [
      ...counted.faults,
      ...copyFaults,
      ...differencesOf(await znodesIn(runtime), counted.tallies, 'znodes'),
      ...(dead.length === 0 ? [] : [`topic dead: ${dead.length} events, the first: ${JSON.stringify(dead[0])}`]),
    ];
  } finally {
    await runtime.close();
  }
}

async function znodesIn(runtime: Runtime): Promise<ReadonlyMap<string, KeyTally>> {
  const client = runtime.client();
  const tallies = new Map<string, KeyTally>();
  for (const key of (await client.getChildren('/tally')).children) {
    const { data } = await client.getData(`/tally/${key}`);
    tallies.set(key, JSON.parse(Buffer.from(data ?? []).toString()));
  }
  return tallies;
}
