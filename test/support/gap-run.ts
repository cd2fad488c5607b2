/**
 * The gap test: writers commit while leaders are killed and connections cut, watchers follow what is committed, and each
 * watcher's sequence must be the commit sequence as it stands in the log of the last leader. Used by CI with few commits and
 * by `npm run soak -- gaps` with many.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { FollowMode } from '../../core/ensemble/jute/follow.ts';
import { EventType } from '../../core/ensemble/jute/request.ts';
import type { FollowTarget } from '../../core/ensemble/tree/commit-followers.ts';
import type { LogEntry } from '../../core/ensemble/zab/options.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import {
  connect,
  EnsembleError,
  type ObservableClient,
  type ZnodeChange,
  type ZnodeCommit,
} from '../../runtime/client/index.ts';
import { listFiles } from '../../runtime/ensemble/storage/file-names.ts';
import { readLog } from '../../runtime/ensemble/storage/log-reader.ts';
import { nodeFileSystem } from '../../runtime/kit/files/file-system.ts';
import { contentOf, FollowedHistory, HistoryCursor, textOf } from './followed-history.ts';
import { startTcpProxy, type TcpProxy } from './tcp-proxy.ts';

export interface GapRunOptions {
  /** Acknowledged writes; what was committed without an answer comes on top. */
  readonly commits: number;
  /** Times that the leader's thread is ended, evenly spread over the run. */
  readonly kills: number;
  /** Times that all watchers' connections are cut. */
  readonly cuts: number;
  readonly onProgress?: (acknowledged: number) => void;
}

export interface GapReport {
  readonly acknowledged: number;
  readonly committed: number;
  /** Of each watcher: how many commits it was told. */
  readonly told: readonly number[];
  readonly kills: number;
  readonly reconnects: number;
  /** The first difference of each watcher from the log; none: no gap, no double, no disorder. */
  readonly differences: readonly string[];
}

const WRITERS = 5;
const OUTSTANDING = 20;
const REPLICAS = 3;
const PROGRESS_EVERY = 10_000;
const EVENT_OF = { created: EventType.nodeCreated, changed: EventType.nodeDataChanged, deleted: EventType.nodeDeleted };
const PLACES: readonly FollowTarget[] = [
  { mode: FollowMode.data, path: '/w/hot' },
  { mode: FollowMode.children, path: '/w' },
  { mode: FollowMode.tree, path: '/w' },
];

/** One place, followed by one client through a proxy of its own. */
class Watcher {
  readonly place: FollowTarget;
  readonly commits: ZnodeCommit[] = [];
  readonly #client: ObservableClient;
  readonly #proxies: readonly TcpProxy[];
  #failure: unknown = null;
  reconnects = 0;

  constructor(place: FollowTarget, client: ObservableClient, proxies: readonly TcpProxy[], since: number) {
    this.place = place;
    this.#client = client;
    this.#proxies = proxies;
    client.onState((state) => {
      if (state === 'reconnected') this.reconnects += 1;
    });
    const { path, mode } = place;
    const observer = {
      next: (commit: ZnodeCommit) => this.commits.push(commit),
      error: (error: unknown) => {
        this.#failure = error;
      },
    };
    if (mode === FollowMode.data) client.watch$(path, { since }).subscribe(observer);
    else if (mode === FollowMode.children) client.watchChildren$(path, { since }).subscribe(observer);
    else client.watchTree$(path, { since }).subscribe(observer);
  }

  cut(): void {
    for (const proxy of this.#proxies) proxy.cut();
  }

  /** What it was told of what was committed before is here when this is fulfilled. */
  async catchUp(): Promise<void> {
    // A server that lacks the commits still answers what was sent to it, before the client moves on: so twice, on one connection.
    for (let before = -1; before !== this.reconnects;) {
      await persist(this.#client, () => this.#client.sync('/'));
      before = this.reconnects;
      await persist(this.#client, () => this.#client.sync('/'));
    }
  }

  async finish(): Promise<void> {
    await this.catchUp();
    await this.#client.close();
    await Promise.all(this.#proxies.map((proxy) => proxy.stop()));
  }

  /** @returns where its sequence leaves the log's; null: nowhere */
  differenceFrom(history: FollowedHistory): string | null {
    if (this.#failure !== null) return `${this.#name}: ${String(this.#failure)} after ${this.commits.length} commits`;
    const cursor = new HistoryCursor(history, this.place);
    for (const { zxid, changes, coalesced } of this.commits) {
      const expected = cursor.next();
      const told = `${zxid}${coalesced ? ' coalesced' : ''}: ${textOf(this.place, changes.map(historicOf))}`;
      if (expected === null || told !== `${expected.zxid}: ${expected.text}`) {
        return `${this.#name}: told ${told}, the log has ${expected === null ? 'nothing' : `${expected.zxid}: ${expected.text}`}`;
      }
      cursor.pass(zxid);
    }
    const untold = cursor.next();
    return untold === null ? null : `${this.#name}: never told ${untold.zxid}: ${untold.text}`;
  }

  get #name(): string {
    return `the watcher of ${this.place.path} in mode ${this.place.mode}`;
  }
}

/** How many writes are acknowledged, and who waits for how many. */
class Progress {
  acknowledged = 0;
  readonly #tell: ((acknowledged: number) => void) | undefined;
  #goals: { readonly count: number; readonly resolve: () => void }[] = [];

  constructor(tell: ((acknowledged: number) => void) | undefined) {
    this.#tell = tell;
  }

  onAcknowledged(): void {
    this.acknowledged += 1;
    if (this.acknowledged % PROGRESS_EVERY === 0) this.#tell?.(this.acknowledged);
    const reached = this.#goals.filter(({ count }) => this.acknowledged >= count);
    if (reached.length === 0) return;
    this.#goals = this.#goals.filter(({ count }) => this.acknowledged < count);
    for (const { resolve } of reached) resolve();
  }

  reaches(count: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.acknowledged >= count) resolve();
      else this.#goals.push({ count, resolve });
    });
  }
}

/** Keeps a number of writes under way until enough are acknowledged. */
class GapWriter {
  readonly #client: ObservableClient;
  readonly #name: string;
  readonly #mine: string[] = [];
  #count = 0;

  constructor(client: ObservableClient, name: string) {
    this.#client = client;
    this.#name = name;
  }

  async run({ commits, progress }: { commits: number; progress: Progress }): Promise<void> {
    const line = async (): Promise<void> => {
      while (progress.acknowledged < commits) {
        const isAnswered = await wasAnswered(this.#client, this.#write(this.#count++));
        if (isAnswered) progress.onAcknowledged();
      }
    };
    await Promise.all(Array.from({ length: OUTSTANDING }, line));
  }

  async #write(n: number): Promise<void> {
    const data = `${this.#name}-${n}`;
    const oldest = this.#mine.length > 50 ? this.#mine.shift() : undefined;
    if (oldest !== undefined) return await this.#client.delete(oldest);
    if (n % 3 === 0) await this.#client.setData('/w/hot', data);
    else if (n % 3 === 1) this.#mine.push(await this.#client.create('/w/n-', data, { mode: 'persistentSequential' }));
    else {
      await this.#client.multi([
        { type: 'setData', path: '/w/hot', data },
        { type: 'create', path: `/w/deep/${data}`, data: null },
        { type: 'setData', path: '/w/deep', data },
      ]);
    }
  }
}

/** False: lost with its connection, and applied or not: the log knows. @throws whatever else comes of it */
async function wasAnswered(client: ObservableClient, asking: Promise<unknown>): Promise<boolean> {
  try {
    await asking;
    return true;
  } catch (error) {
    if (!(error instanceof EnsembleError) || error.code !== 'CONNECTION_LOSS') throw error;
    await client.connected();
    return false;
  }
}

/** For what may be asked again. */
async function persist(client: ObservableClient, ask: () => Promise<unknown>): Promise<void> {
  let isAnswered = false;
  while (!isAnswered) isAnswered = await wasAnswered(client, ask());
}

export async function gapRun(options: GapRunOptions): Promise<GapReport> {
  const dataDir = await mkdtemp(join(tmpdir(), 'threadkeeper-gaps-'));
  // Nothing is purged, so that the log tells the whole history.
  const ensemble = await startTestEnsemble({
    inMemory: false,
    dataDir,
    replicas: REPLICAS,
    autopurgeIntervalHours: null,
  });
  try {
    return await runAt(ensemble, options);
  } finally {
    await ensemble.close();
    await rm(dataDir, { recursive: true, force: true });
  }
}

async function runAt(ensemble: TestEnsemble, { commits, kills, cuts, onProgress }: GapRunOptions): Promise<GapReport> {
  const setup = ensemble.client();
  for (const path of ['/w', '/w/hot', '/w/deep']) await setup.create(path);
  const since = setup.lastZxid;
  const watchers: Watcher[] = [];
  for (const place of [...PLACES, ...PLACES]) watchers.push(await openWatcher(ensemble, place, since));
  const progress = new Progress(onProgress);
  const book = new LogBook(ensemble.dataDir);
  const writing = Promise.all(
    Array.from({ length: WRITERS }, (_, index) => {
      const client = ensemble.client({ carrier: index % 2 === 0 ? 'bus' : 'tcp' });
      return new GapWriter(client, `${index}`).run({ commits, progress });
    }),
  );
  const killing = (async () => {
    for (let kill = 1; kill <= kills; kill++) {
      await progress.reaches((commits * kill) / (kills + 1));
      await ensemble.settled();
      // A replica that was killed remembers no commits from before. Watchers that lag need those of the others.
      await Promise.all(watchers.map((watcher) => watcher.catchUp()));
      await persist(setup, () => setup.sync('/'));
      const committed = setup.lastZxid;
      // Read in the same turn of the loop in which the thread was seen to end: its successor starts in a later one.
      book.gather(await ensemble.kill('leader'), committed);
    }
  })();
  const cutting = (async () => {
    for (let cut = 1; cut <= cuts; cut++) {
      await progress.reaches((commits * (cut - 0.5)) / cuts);
      // A cut counts only for watchers that have come back from the one before.
      await Promise.all(watchers.map((watcher) => watcher.catchUp()));
      for (const watcher of watchers) watcher.cut();
    }
  })();
  await Promise.all([writing, killing, cutting]);
  await ensemble.settled();
  await persist(setup, () => setup.sync('/'));
  for (const watcher of watchers) await watcher.finish();
  const leader = ensemble.leader ?? 0;
  await ensemble.close();
  book.gather(leader, Number.POSITIVE_INFINITY);
  const entries = book.after(since);
  const history = new FollowedHistory();
  history.advance(entries);
  return {
    acknowledged: progress.acknowledged,
    committed: entries.length,
    told: watchers.map((watcher) => watcher.commits.length),
    kills,
    reconnects: watchers.reduce((sum, watcher) => sum + watcher.reconnects, 0),
    differences: watchers.map((watcher) => watcher.differenceFrom(history)).filter((each) => each !== null),
  };
}

async function openWatcher(ensemble: TestEnsemble, place: FollowTarget, since: number): Promise<Watcher> {
  const proxies = await Promise.all(
    ensemble.servers.map((server) => startTcpProxy(Number(server.slice(server.lastIndexOf(':') + 1)))),
  );
  const client = connect(proxies.map(({ port }) => `127.0.0.1:${port}`).join(','));
  return new Watcher(place, client, proxies, since);
}

/**
 * The committed history, gathered from the logs of leaders that have ended: from each that is killed, because a replica that
 * comes back far behind is sent a snapshot in place of the log that it had.
 */
class LogBook {
  readonly #dataDir: string;
  readonly #entries = new Map<number, LogEntry>();

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
  }

  /** @param through  what is known to be committed; the rest may have been lost with its leader */
  gather(replica: number, through: number): void {
    for (const { path } of listFiles(nodeFileSystem, `${this.#dataDir}/${replica}/version-2`, 'log')) {
      readLog(nodeFileSystem, path, (entry, zxid) => {
        if (zxid <= through && !this.#entries.has(zxid)) this.#entries.set(zxid, { zxid, entry: Buffer.from(entry) });
      });
    }
  }

  after(since: number): readonly LogEntry[] {
    return [...this.#entries.values()].filter(({ zxid }) => zxid > since).sort((a, b) => a.zxid - b.zxid);
  }
}

function historicOf({ type, path, data, version }: ZnodeChange): { type: number; path: string; content: string } {
  return { type: EVENT_OF[type], path, content: contentOf(data, version ?? 0) };
}
