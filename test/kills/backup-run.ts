/**
 * Backups under load, each restored and checked for exactly once. Used by CI with one, and by `npm run soak -- backup` with many.
 *
 *     generator ─▶ counted ─▶ handler ─▶ znodes, tallied ─▶ operator with state ─▶ counts (compacted)
 *     Kafka clients (backup-writers.ts) ─▶ ledger, chain
 *
 * All backups go into one folder, which must pass `verify`. A copy of it is started without new input, and must end with exactly the
 * events that its generator's checkpoint names, in all topics, znodes and states.
 */

import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { readBatchHeader } from '../../core/events/batch-bytes/batch-header.ts';
import { verifyDirectory } from '../../runtime/app/data/directory/verify-directory.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import type { BackupReport } from '../../runtime/cli/backup.ts';
import type { ObservableClient } from '../../runtime/client/index.ts';
import { checkpointPath } from '../../runtime/pipelines/event-path/source/checkpoint.ts';
import { Prng } from '../simulation/prng.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { KilledService } from '../support/killed-service.ts';
import { testPlugin } from '../support/pipelines.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { ownZnodes, readVisible } from '../support/topic-progress.ts';
import { BackupWriters, CHAIN, LEDGER, type Written, writerFaults } from './backup-writers.ts';
import { differencesOf, type KeyTally, TallyVerdict } from './tally-verdict.ts';

export interface BackupRunOptions {
  readonly seed: number;
  /** Whether to take another backup. */
  readonly wantsMore: (backups: number) => boolean;
  /** Whether every other backup meets a killed replica, or follows a killed backup. */
  readonly hasKills: boolean;
  readonly onBackup?: (report: BackupReport, events: number) => void;
}

export interface BackupRunReport {
  readonly backups: number;
  /** In the last backup. */
  readonly events: number;
  /** As the command has reported it. */
  readonly longestPauseMs: number;
  /** The longest that a Kafka producer has waited for one write: during backups without kills, and right before them. */
  readonly longestWriteMs: { readonly during: number; readonly before: number };
  readonly faults: readonly string[];
}

const REPLICAS = 3;
const KEYS = 16;
/** How far the generator may be ahead of the handler. */
const BACKLOG_MAX = 500;
const LOAD_MS = 500;
const COMPACTED = 'counts';

export async function backupRun(options: BackupRunOptions): Promise<BackupRunReport> {
  const directory = makeTemporaryDirectory('backup');
  const run = new BackupRounds(directory.path, await findFreePortRun(REPLICAS), options);
  try {
    return await run.play();
  } finally {
    await run.close();
    directory.remove();
  }
}

class BackupRounds {
  readonly #directory: string;
  readonly #options: BackupRunOptions;
  readonly #service: KilledService;
  readonly #writers: BackupWriters;
  readonly #random: Prng;
  readonly #longestWriteMs = { during: 0, before: 0 };
  #feeding: Promise<void> | null = null;

  constructor(directory: string, kafkaPort: number, options: BackupRunOptions) {
    this.#directory = directory;
    this.#options = options;
    this.#service = new KilledService({ directory, config: configOf(directory, kafkaPort, options.seed) });
    this.#writers = new BackupWriters(portsFrom(kafkaPort));
    this.#random = new Prng(options.seed);
  }

  async play(): Promise<BackupRunReport> {
    const { seed, wantsMore, hasKills, onBackup } = this.#options;
    writeFileSync(join(this.#directory, 'allowed'), '0');
    await this.#service.start();
    let longestPauseMs = 0;
    for (let backups = 1; ; backups += 1) {
      const { report, least } = await this.#backUpUnderLoad(hasKills && backups % 2 === 0);
      const { events, faults } = await restore(this.#directory, { seed, least });
      longestPauseMs = Math.max(longestPauseMs, report.pauseMs);
      onBackup?.(report, events);
      if (faults.length > 0 || !wantsMore(backups)) {
        return { backups, events, longestPauseMs, longestWriteMs: this.#longestWriteMs, faults };
      }
    }
  }

  async close(): Promise<void> {
    await this.#stopLoad();
    await this.#service.kill9();
  }

  async #backUpUnderLoad(hasKills: boolean): Promise<{ readonly report: BackupReport; readonly least: Least }> {
    const [service, writers, longest] = [this.#service, this.#writers, this.#longestWriteMs];
    await this.#startLoad();
    const compacted = join(this.#directory, 'data', 'events', COMPACTED, '0');
    await service.until('the first compaction', async () => existsSync(compacted) && hasGap(compacted));
    writers.takeLongestWriteMs();
    await delay(LOAD_MS);
    longest.before = Math.max(longest.before, writers.takeLongestWriteMs());
    const args = ['backup', join(this.#directory, 'backup'), '--json', '--client-port', String(service.clientPort)];
    if (hasKills) {
      const doomed = new ThreadkeeperProcess(args, {});
      await delay(this.#random.unit() * 2000);
      await doomed.kill9();
    }
    const [checkpoint] = await ownZnodes(service.clientPort, [checkpointPath('tally')]);
    const least = { ...writers.acknowledged, events: Number(checkpoint ?? 0) };
    const replica = 1 + Math.floor(this.#random.unit() * REPLICAS);
    const killing = hasKills && delay(this.#random.unit() * 1000).then(() => service.killReplica(replica));
    const [{ exitCode, stdout, stderr }] = await Promise.all([runThreadkeeper(args), killing]);
    if (!hasKills) longest.during = Math.max(longest.during, writers.takeLongestWriteMs());
    await this.#stopLoad();
    if (exitCode !== 0) throw new Error(`the backup has failed: ${stderr}\n${service.output.slice(-4000)}`);
    return { report: JSON.parse(stdout), least };
  }

  /** Resolves once all writers are at work. */
  async #startLoad(): Promise<void> {
    const { client } = this.#service;
    const before = { ...this.#writers.acknowledged, events: countOf(await talliesIn(client)) };
    this.#writers.start();
    this.#feeding = Promise.resolve().then(async () => {
      while (this.#feeding !== null) {
        const handled = countOf(await talliesIn(client));
        writeFileSync(join(this.#directory, 'allowed'), String(handled + BACKLOG_MAX));
        await delay(20);
      }
    });
    await this.#service.until('the load', async () => {
      const { ledger, chain } = this.#writers.acknowledged;
      const events = countOf(await talliesIn(client));
      return ledger > before.ledger && chain > before.chain && events > before.events + BACKLOG_MAX;
    });
  }

  /** The load rests while a backup is checked: otherwise each check would make the next one longer. */
  async #stopLoad(): Promise<void> {
    const feeding = this.#feeding;
    this.#feeding = null;
    await Promise.all([feeding, this.#writers.stop()]);
  }
}

function configOf(directory: string, kafkaPort: number, seed: number) {
  // Small segments and short logs, so that backups meet new files, snapshots and purges.
  const log = (options: object = {}) => ({ use: 'log', options: { partitions: 2, segmentBytes: 1 << 18, ...options } });
  return {
    ensemble: { clientPort: 0, replicas: REPLICAS, dataDir: join(directory, 'data'), snapCount: 500, kafkaPort },
    pipelines: [
      {
        name: 'tally',
        topic: 'counted',
        generator: { use: testPlugin('gated-generator'), options: { seed, count: 1e9, keys: KEYS } },
        propagator: log(),
        handler: { use: testPlugin('tallying-handler'), threads: 1 },
      },
      {
        name: 'count',
        topic: 'tallied',
        propagator: log(),
        operators: [{ use: testPlugin('counting-operator') }],
        to: COMPACTED,
      },
      { name: COMPACTED, topic: COMPACTED, propagator: log({ partitions: 1, cleanup: 'compact', segmentBytes: 4096 }) },
      { name: LEDGER, topic: LEDGER, propagator: log({ segmentBytes: 4096 }) },
      { name: CHAIN, topic: CHAIN, propagator: log() },
    ],
  };
}

function portsFrom(first: number): readonly number[] {
  return Array.from({ length: REPLICAS }, (_, index) => first + index);
}

/** What was acknowledged before a backup began. */
interface Least extends Written {
  readonly events: number;
}

async function restore(directory: string, { seed, least }: { readonly seed: number; readonly least: Least }) {
  const cwd = join(directory, 'restored');
  rmSync(cwd, { recursive: true, force: true });
  cpSync(join(directory, 'backup'), join(cwd, 'data'), { recursive: true });
  writeFileSync(join(cwd, 'allowed'), '0');
  const kafkaPort = await findFreePortRun(REPLICAS);
  const backup = join(directory, 'backup');
  const { findings } = verifyDirectory({ directory: backup, logDirectory: backup, onProgress: () => {} });
  const complaints = findings.filter(({ level }) => level === 'damage').map((one) => `${one.path}: ${one.problem}`);
  const log = (level: string, text: string): void => {
    if (text.startsWith('restoring a backup: whatever was acknowledged after') || text.startsWith('[')) return;
    if (level === 'error' || (level === 'warn' && /damage|lost|missing/.test(text))) complaints.push(text);
  };
  const runtime = await start({ config: configOf(cwd, kafkaPort, seed), cwd, log });
  try {
    const events = await checkpointOf(runtime.client());
    const faults = [
      ...(events < least.events ? [`the generator is at ${events}, before ${least.events}`] : []),
      ...(await pipelineFaults(runtime, events)),
      ...(await writerFaults(runtime, portsFrom(kafkaPort), least)),
    ];
    return { events, faults: [...faults, ...complaints] };
  } finally {
    await runtime.close();
  }
}

/** Whether compaction has removed the first records of a partition. */
function hasGap(partition: string): boolean {
  const [first] = readdirSync(partition).filter((name) => name.endsWith('.log'));
  const bytes = first === undefined ? Buffer.alloc(0) : readFileSync(join(partition, first));
  if (bytes.length === 0) return false;
  const { baseOffset, recordCount, lastOffsetDelta } = readBatchHeader(bytes, 0);
  return baseOffset > 0 || recordCount <= lastOffsetDelta;
}

async function pipelineFaults(runtime: Runtime, events: number): Promise<readonly string[]> {
  const { pipelines } = runtime;
  await eventually(async () => (await pipelines.lag('tally')) === 0 && (await pipelines.lag('count')) === 0, {
    withinMs: 120_000,
    everyMs: 50,
  });
  const [counted, tallied] = [new TallyVerdict('counted', events), new TallyVerdict('tallied', events)];
  await readVisible(runtime, 'counted', (delivery) => counted.take(delivery));
  await readVisible(runtime, 'tallied', (delivery) => tallied.take(delivery));
  // The operator names each event after its input and the count in its state.
  const latest = new Map<string | null, string>();
  await readVisible(runtime, COMPACTED, ({ key, event }) => latest.set(key, event.id));
  const states = [...counted.tallies].filter(([key, { last, count }]) => latest.get(key) !== `n${last}=${count}`);
  return [
    ...counted.faults,
    ...tallied.faults,
    ...differencesOf(await talliesIn(runtime.client()), counted.tallies, 'znodes'),
    ...states.map(([key, { last, count }]) => `${key} ends with ${latest.get(key)}, not n${last}=${count}`),
  ];
}

async function checkpointOf(client: ObservableClient): Promise<number> {
  const path = checkpointPath('tally');
  return (await client.exists(path)) === null ? 0 : Number(await textAt(client, path));
}

async function talliesIn(client: ObservableClient): Promise<ReadonlyMap<string, KeyTally>> {
  if ((await client.exists('/tally')) === null) return new Map();
  const { children } = await client.getChildren('/tally');
  const read = async (key: string) => [key, JSON.parse(await textAt(client, `/tally/${key}`))] as const;
  return new Map(await Promise.all(children.map(read)));
}

function countOf(tallies: ReadonlyMap<string, KeyTally>): number {
  return [...tallies.values()].reduce((sum, { count }) => sum + count, 0);
}

async function textAt(client: ObservableClient, path: string): Promise<string> {
  return Buffer.from((await client.getData(path)).data ?? []).toString();
}

/** One line for the reader of a run. */
export function describeRun({ backups, events, longestPauseMs, longestWriteMs }: BackupRunReport): string {
  const { during, before } = longestWriteMs;
  const writes = `longest write of a Kafka producer ${Math.round(during)} ms during backups, ${Math.round(before)} ms before them`;
  return `${backups} backups, the last with ${events} events: longest pause of writers ${longestPauseMs} ms; ${writes}`;
}
