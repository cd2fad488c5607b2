/**
 * Reads the open runs of a pipeline, each at one commit, and keeps only a page of them in memory.
 *
 * It passes over all keys. A pass for each open status would miss a run that is held or retried in between, and runs without labels.
 */

import type { Entry } from '../../../core/hooks/index.ts';
import type { CheckSource } from '../../runs/check.ts';
import type { RunQuery } from '../../runs/reader.ts';
import type { StoredQueue } from '../../runs/stored-runs.ts';
import { heapBytesOf } from '../../runs/values.ts';
import { type Snapshot, snapshotOfState } from './snapshot.ts';

/** The worker reads a page in one go, while its other work waits. */
const PAGE_KEYS = 200;
/** Bounds the runs whose entries are read at once. That is about thirty short runs. */
const BATCH_BYTES = 1 << 20;
const READS_MAX = 20;
const QUERY: RunQuery = { type: 'snapshot' };

export type KeyedSnapshots = AsyncIterable<readonly [key: string, snapshot: Snapshot]>;
type Listed = readonly [key: string, snapshot: Snapshot | undefined];

export class OpenRuns {
  readonly #source: CheckSource;
  readonly #pipeline: string;

  constructor(source: CheckSource, pipeline: string) {
    this.#source = source;
    this.#pipeline = pipeline;
  }

  /** A run with a head comes without entries only if it has changed during every read. */
  async *all(): KeyedSnapshots {
    let page: readonly Listed[] = [];
    do {
      page = await this.#pageAfter(page.at(-1)?.[0]);
      for (const batch of inBatches(page)) {
        const completed = await Promise.all(batch.map((one) => this.#withEntries(one)));
        for (const [key, snapshot] of completed) if (snapshot !== undefined) yield [key, snapshot];
      }
    } while (page.length >= PAGE_KEYS);
  }

  async #pageAfter(after: string | undefined): Promise<readonly Listed[]> {
    const range = { after, limit: PAGE_KEYS, query: QUERY };
    const listed = await collect(this.#source.states<Snapshot>(this.#pipeline, range));
    return listed.map(({ key, state }) => [key, state]);
  }

  async #heads(range: object): Promise<readonly Listed[]> {
    const listed = await collect(this.#source.states(this.#pipeline, { ...range, raw: true }));
    return listed.map(({ key, state }) => [key, snapshotOfState(state)]);
  }

  /** Each commit changes the head's token. So entries belong to a head that is the same before and after their read. */
  async #withEntries([key, listed]: Listed): Promise<Listed> {
    if (listed?.entries !== undefined) return [key, listed];
    let snapshot = listed;
    for (let reads = 0; snapshot?.head && reads < READS_MAX; reads += 1) {
      const { head } = snapshot;
      const entries: Entry[] = await collect(this.#source.entries(this.#pipeline, key, {}));
      snapshot = new Map(await this.#heads({ prefix: key, limit: 1 })).get(key);
      if (snapshot?.head?.token === head.token) return [key, { head, entries }];
    }
    return [key, snapshot];
  }
}

/** For a pipeline that is new, or whose workers take no calls. The process that we ask then reads the state topic. */
export async function* runsWithoutWorker(absent: StoredQueue): KeyedSnapshots {
  for await (const { snapshots = [] } of absent.pages('snapshots')) yield* snapshots as [string, Snapshot][];
}

function* inBatches(page: readonly Listed[]): Iterable<readonly Listed[]> {
  const batch: Listed[] = [];
  let bytes = 0;
  for (const [key, snapshot] of page) {
    batch.push([key, snapshot]);
    if (snapshot?.head) bytes += heapBytesOf(snapshot.head);
    if (bytes < BATCH_BYTES) continue;
    yield batch.splice(0);
    bytes = 0;
  }
  yield batch;
}

async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}
