/**
 * The commits of a subtree, on a server that does not report commits. A lasting watch reports where something has
 * changed, a read returns the current state, and the difference from the known state becomes a commit (commit-steps.ts).
 * After a lost connection everything is read again and compared, because the events in between are missing. The first
 * reads are reported together as one commit.
 *
 * Servers before 3.6 have no lasting watches. There, each znode has two one-shot watches, which each read sets again.
 *
 * It keeps three numbers for each znode. Limits: `ZNODES_MAX` znodes, above which the subscriber gets BAD_ARGUMENTS, and
 * `READS_MAX` reads at a time. Znodes that this client may not read are treated as missing.
 */

import { EnsembleError, isOutcome, isPassingLoss } from '../../../core/kit/errors.ts';
import type { Client } from '../client.ts';
import type { ZnodeChange, ZnodeCommit } from '../operations/following.ts';
import { childOf } from '../requests/path.ts';
import { appearance, deletion, type KnownZnode } from './commit-steps.ts';
import type { ZnodeState } from './observe.ts';
import { isWatchRemoved, type WatchedEvent, type WatchListener } from './watches.ts';

const ZNODES_MAX = 1_000_000;
const READS_MAX = 64;

interface TreeMirrorListener {
  onCommit(commit: ZnodeCommit): void;
  onEnd(error: unknown): void;
}

type Present = ZnodeState & { readonly type: 'present' };

export class TreeMirror {
  readonly #client: Client;
  readonly #path: string;
  readonly #listener: TreeMirrorListener;
  readonly #known = new Map<string, KnownZnode>();
  /** Where something has changed since it was read. */
  readonly #dirty = new Set<string>();
  /** Where children may have come; only with one-shot watches, which do not name them. */
  readonly #unlisted = new Set<string>();
  readonly #stopListening: () => void;
  #hasLastingWatch = true;
  #mustWalk = true;
  #isFirst = true;
  #isWorking = false;
  #isStopped = false;

  constructor(client: Client, path: string, listener: TreeMirrorListener) {
    this.#client = client;
    this.#path = path;
    this.#listener = listener;
    this.#stopListening = client.onState((state) => {
      if (state !== 'reconnected') return;
      this.#mustWalk = true;
      this.#work();
    });
    this.#watch();
  }

  stop(): void {
    this.#isStopped = true;
    this.#stopListening();
    this.#client.removeWatch(this.#path, this.#onEvent);
    if (!this.#hasLastingWatch) for (const path of this.#known.keys()) this.#client.removeWatch(path, this.#onEvent);
  }

  // Set the watch before the first read, so that every change is either read or reported.
  #watch(): void {
    this.#client.addWatch(this.#path, this.#onEvent).then(
      () => {
        if (this.#isStopped) this.#client.removeWatch(this.#path, this.#onEvent);
        else this.#work();
      },
      (error: unknown) => {
        if (isPassingLoss(error) && !this.#isStopped) return this.#watch();
        if (!isOutcome(error, 'UNIMPLEMENTED')) return this.#fail(error);
        this.#hasLastingWatch = false;
        this.#work();
      },
    );
  }

  readonly #onEvent = (event: WatchedEvent): void => {
    if (event.type === 'sessionEnded') return this.#fail(new EnsembleError('SESSION_EXPIRED', this.#path));
    if (isWatchRemoved(event.type)) return this.#fail(null);
    (event.type === 'nodeChildrenChanged' ? this.#unlisted : this.#dirty).add(event.path);
    this.#work();
  };

  #work(): void {
    if (this.#isWorking || this.#isStopped) return;
    this.#isWorking = true;
    this.#workThrough().then(
      () => {
        this.#isWorking = false;
      },
      (error: unknown) => {
        this.#isWorking = false;
        // The next connection starts again.
        if (!isPassingLoss(error)) this.#fail(error);
      },
    );
  }

  async #workThrough(): Promise<void> {
    while (!this.#isStopped && (this.#mustWalk || this.#dirty.size > 0 || this.#unlisted.size > 0)) {
      if (this.#mustWalk) {
        this.#mustWalk = false;
        await this.#walk().catch((error: unknown) => {
          this.#mustWalk = true;
          throw error;
        });
      } else if (this.#dirty.size > 0) await this.#readDirty();
      else await this.#list();
    }
  }

  /** Finds children that are not known yet. Their own watches report those that were deleted. */
  async #list(): Promise<void> {
    const paths = [...this.#unlisted].slice(0, READS_MAX);
    for (const path of paths) this.#unlisted.delete(path);
    const lists = await Promise.all(paths.map((path) => this.#childrenOf(path)));
    for (const path of lists.flat()) if (!this.#known.has(path)) this.#dirty.add(path);
  }

  async #readDirty(): Promise<void> {
    const paths = [...this.#dirty].slice(0, READS_MAX);
    for (const path of paths) this.#dirty.delete(path);
    const states = await Promise.all(paths.map((path) => this.#read(path)));
    paths.forEach((path, at) => {
      const commit = this.#stepTo(path, states[at] ?? null);
      if (commit === null) return;
      // It is new, so its children are not watched yet.
      if (!this.#hasLastingWatch && commit.changes[0]?.type === 'created') this.#unlisted.add(path);
      this.#emit(commit);
    });
  }

  async #walk(): Promise<void> {
    const found = new Set<string>();
    const steps: ZnodeCommit[] = [];
    for (let level = [this.#path]; level.length > 0;) {
      const batch = level.slice(0, READS_MAX);
      const results = await Promise.all(batch.map((path) => this.#visit(path)));
      const next: string[] = [];
      for (const { state, children } of results) {
        if (state === null) continue;
        found.add(state.path);
        if (found.size > ZNODES_MAX) throw this.#tooMany();
        steps.push(...asList(this.#stepTo(state.path, state)));
        next.push(...children);
      }
      level = [...level.slice(READS_MAX), ...next];
    }
    for (const path of this.#known.keys()) if (!found.has(path)) steps.push(...asList(this.#stepTo(path, null)));
    this.#tellWalk(steps);
  }

  #tellWalk(steps: readonly ZnodeCommit[]): void {
    if (!this.#isFirst) {
      for (const step of steps) this.#emit({ ...step, coalesced: true });
      return;
    }
    this.#isFirst = false;
    const changes: ZnodeChange[] = steps.flatMap((step) => step.changes);
    this.#emit({ zxid: this.#client.lastZxid, timeMs: null, coalesced: true, changes });
  }

  async #visit(path: string): Promise<{ state: Present | null; children: readonly string[] }> {
    const state = await this.#read(path);
    if (state === null) return { state, children: [] };
    return { state, children: await this.#childrenOf(path) };
  }

  /** Their paths. */
  async #childrenOf(path: string): Promise<readonly string[]> {
    const found = await absentAsNull(this.#client.getChildren(path, this.#reading));
    return (found?.children ?? []).map((name) => childOf(path, name));
  }

  async #read(path: string): Promise<Present | null> {
    const found = await absentAsNull(this.#client.getData(path, this.#reading));
    if (found !== null) return { type: 'present', path, ...found };
    // No watch on a parent reports its creation.
    const isAwaited = path === this.#path && !this.#hasLastingWatch;
    return isAwaited && (await this.#client.exists(path, this.#reading)) !== null ? this.#read(path) : null;
  }

  get #reading(): { readonly watch?: WatchListener } {
    return this.#hasLastingWatch ? {} : { watch: this.#onEvent };
  }

  #stepTo(path: string, state: Present | null): ZnodeCommit | null {
    const known = this.#known.get(path) ?? null;
    if (state === null) {
      return this.#known.delete(path) ? deletion(path, this.#client.lastZxid) : null;
    }
    const { czxid, mzxid, version } = state.stat;
    if (known?.mzxid === mzxid) return null;
    this.#known.set(path, { czxid, mzxid, version });
    return appearance(state, known);
  }

  #emit(commit: ZnodeCommit): void {
    if (!this.#isStopped) this.#listener.onCommit(commit);
  }

  #fail(error: unknown): void {
    if (!this.#isStopped) this.#listener.onEnd(error);
  }

  #tooMany(): EnsembleError {
    const detail = `more than ${ZNODES_MAX} znodes: follow smaller parts of it`;
    return new EnsembleError('BAD_ARGUMENTS', this.#path, detail);
  }
}

function asList(commit: ZnodeCommit | null): readonly ZnodeCommit[] {
  return commit === null ? [] : [commit];
}

async function absentAsNull<Value>(reading: Promise<Value>): Promise<Value | null> {
  try {
    return await reading;
  } catch (error) {
    const isAbsent = isOutcome(error, 'NO_NODE', 'NO_AUTH');
    if (isAbsent) return null;
    throw error;
  }
}
