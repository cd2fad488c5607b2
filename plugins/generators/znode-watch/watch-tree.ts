/**
 * Follows the commits from the checkpoint's zxid, or from a listing. If the history no longer reaches back that far, it
 * lists again.
 *
 *     first start ──now──▶ following ──compacted──▶ gap ──▶ listing ──▶ following
 *                └─listing─▶ listing ──▶ following
 *
 * The checkpoint is the zxid of the last commit whose events are complete. During a listing, and until the commits have passed
 * everything that it showed, the checkpoint says that the listing must start again.
 */

import {
  type CheckpointedEvents,
  CompactedError,
  type EventInit,
  type ListedZnode,
  type StepContext,
  type TreeAccess,
  type TreeChange,
  type TreeCommit,
} from 'threadkeeper/plugin';
import { commitEvents, type Gap, gapEvent, hex, listedEvent, listedEvents, type WatchOptions } from './tree-events.ts';

/** Events may be large, so a batch has no more, even if `batchSize` allows it. */
const BATCH_MAX = 256;
/** After this many commits without an event the checkpoint is written anyway: far fewer than a history holds. */
export const PLACE_EVERY = 100;

interface WatchParts {
  readonly watched: WatchOptions;
  /** Where to begin at the very first start. */
  readonly from: 'now' | 'listing';
  readonly tree: TreeAccess;
  readonly context: Pick<StepContext, 'checkpoint' | 'log' | 'signal' | 'batchSize'>;
}

export async function* watchTree({ watched, from, tree, context }: WatchParts): AsyncGenerator<CheckpointedEvents> {
  const { signal, log, checkpoint, batchSize = BATCH_MAX } = context;
  const known = readPlace(checkpoint, watched);
  const watch = new TreeWatch(watched, tree, signal);
  if (known === null && from === 'now') yield await watch.beginAtNow();
  else if (known === null || known.zxid === null) yield* watch.list();
  else watch.beginAt(known.zxid);
  while (!signal.aborted) {
    try {
      yield* watch.follow(Math.min(batchSize, BATCH_MAX));
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
      const { place, gap } = watch.beginGap(error);
      log.warn(
        `znode-watch: changes at ${watched.path} after ${hex(gap.since)} are missing, because the history begins at ` +
          `${hex(gap.oldest)}: a listing of all znodes follows`,
      );
      yield place;
      yield* watch.list();
    }
  }
}

class TreeWatch {
  readonly #watched: WatchOptions;
  readonly #tree: TreeAccess;
  readonly #signal: AbortSignal;
  /** Events of all commits up to here were yielded. */
  #yieldedZxid = 0;
  /** In the last checkpoint. */
  #checkpointZxid: number | null = null;
  #overlap = new Overlap(0);

  constructor(watched: WatchOptions, tree: TreeAccess, signal: AbortSignal) {
    this.#watched = watched;
    this.#tree = tree;
    this.#signal = signal;
  }

  beginAt(zxid: number): void {
    this.#yieldedZxid = zxid;
    this.#checkpointZxid = zxid;
  }

  /** With a checkpoint at once, so that a crash before the first event loses nothing. */
  async beginAtNow(): Promise<CheckpointedEvents> {
    this.#yieldedZxid = await this.#tree.reached(this.#signal);
    return this.#advance([]);
  }

  /** After the history turned out not to reach back far enough. */
  beginGap({ oldestZxid: oldest }: CompactedError): { readonly gap: Gap; readonly place: CheckpointedEvents } {
    const gap = { since: this.#yieldedZxid, oldest };
    return { gap, place: this.#withPlace([gapEvent(gap, this.#watched)], null) };
  }

  async *list(): AsyncGenerator<CheckpointedEvents> {
    const listing = await this.#tree.reached(this.#signal);
    const overlap = new Overlap(listing);
    let count = 0;
    for await (const znodes of this.#tree.list(this.#watched, this.#signal)) {
      for (const znode of znodes) overlap.add(znode);
      count += znodes.length;
      const events = znodes.flatMap((znode) => listedEvents(znode, listing, this.#watched));
      yield this.#withPlace(events, null);
    }
    // The listing ended early and is incomplete.
    if (this.#signal.aborted) return;
    this.#yieldedZxid = listing;
    this.#overlap = overlap;
    yield this.#advance([listedEvent(listing, count, this.#watched)]);
  }

  /** @param batchMax  events of one batch, unless a single commit has more */
  async *follow(batchMax: number): AsyncGenerator<CheckpointedEvents> {
    const { path } = this.#watched;
    for await (const commits of this.#tree.follow({ path, since: this.#yieldedZxid }, this.#signal)) {
      let events: EventInit[] = [];
      for (const commit of commits) {
        const more = commitEvents(this.#overlap.without(commit), this.#watched);
        if (events.length > 0 && events.length + more.length > batchMax) {
          yield this.#advance(events);
          events = [];
        }
        for (const event of more) events.push(event);
        this.#yieldedZxid = commit.zxid;
      }
      if (events.length > 0 || this.#isPlaceOld) yield this.#advance(events);
    }
  }

  get #isPlaceOld(): boolean {
    if (this.#checkpointZxid === null) return this.#overlap.isOver(this.#yieldedZxid);
    return this.#yieldedZxid - this.#checkpointZxid >= PLACE_EVERY;
  }

  /** Events with a checkpoint after all commits so far. */
  #advance(events: readonly EventInit[]): CheckpointedEvents {
    return this.#withPlace(events, this.#overlap.isOver(this.#yieldedZxid) ? this.#yieldedZxid : null);
  }

  #withPlace(events: readonly EventInit[], zxid: number | null): CheckpointedEvents {
    this.#checkpointZxid = zxid;
    const { path, recursive } = this.#watched;
    return { events, checkpoint: { path, recursive, zxid } satisfies WatchCheckpoint };
  }
}

interface WatchTarget {
  readonly path: string;
  readonly recursive: boolean;
}

/** The checkpoint: events up to `zxid` are complete. Null: a listing was not finished. */
interface WatchCheckpoint extends WatchTarget {
  readonly zxid: number | null;
}

/** Null for a checkpoint of another path or generator. */
function readPlace(checkpoint: unknown, { path, recursive }: WatchTarget): WatchCheckpoint | null {
  if (typeof checkpoint !== 'object' || checkpoint === null || !('zxid' in checkpoint)) return null;
  const isOurs = 'path' in checkpoint && checkpoint.path === path;
  if (!isOurs || !('recursive' in checkpoint) || checkpoint.recursive !== recursive) return null;
  const { zxid } = checkpoint;
  const isZxid = typeof zxid === 'number' && Number.isSafeInteger(zxid) && zxid >= 0;
  return isZxid || zxid === null ? { path, recursive, zxid } : null;
}

/**
 * Removes changes that a listing has already shown. A znode that changed during the listing may have been listed in its new state,
 * and the commit with the older state must not follow.
 *
 * The listing includes data changes up to the znode's listed mzxid, and its creation or deletion up to its parent's
 * pzxid. Znodes that were listed in a state newer than the start are remembered until the commits have passed the
 * newest one.
 */
export class Overlap {
  readonly #since: number;
  readonly #listed = new Map<string, Pick<ListedZnode, 'mzxid' | 'pzxid'>>();
  #until: number;

  /** @param since  the zxid at which the listing began */
  constructor(since: number) {
    this.#since = since;
    this.#until = since;
  }

  /** How many znodes are remembered. */
  get size(): number {
    return this.#listed.size;
  }

  add({ path, mzxid, pzxid }: ListedZnode): void {
    const youngest = Math.max(mzxid, pzxid);
    if (youngest <= this.#since) return;
    this.#listed.set(path, { mzxid, pzxid });
    this.#until = Math.max(this.#until, youngest);
  }

  /** Whether the listing and the commits up to here form one consistent state. */
  isOver(zxid: number): boolean {
    return zxid >= this.#until;
  }

  /** The commit without changes that the listing has already shown. */
  without(commit: TreeCommit): TreeCommit {
    const { zxid } = commit;
    if (zxid > this.#until) this.#listed.clear();
    if (this.#listed.size === 0) return commit;
    return { ...commit, changes: commit.changes.filter((change) => !this.#isShown(change, zxid)) };
  }

  #isShown({ type, path }: TreeChange, zxid: number): boolean {
    if (zxid <= (this.#listed.get(path)?.mzxid ?? -1)) return true;
    const parent = path.slice(0, path.lastIndexOf('/')) || '/';
    return type !== 'changed' && zxid <= (this.#listed.get(parent)?.pzxid ?? -1);
  }
}
