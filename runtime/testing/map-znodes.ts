/**
 * Znodes in a Map, with ZooKeeper's rules for transactions, and with faults: lost requests, lost replies, writes by other clients.
 * Commits happen in the order of the calls, and a lost request never arrives later.
 */

import type { ZnodeOp } from '../../core/events/results/znode-op.ts';
import type { TreeChange, WatchedZnode } from '../../core/hooks/tree-access.ts';
import { EnsembleError } from '../../core/kit/errors.ts';
import { validatePath } from '../../core/kit/path.ts';
import { Observable } from '../kit/rxjs.ts';
import { historyOf } from './map-history.ts';

interface MapZnode {
  readonly data: Uint8Array;
  readonly version: number;
}

/** What happens to a transaction in a test: nothing, or its request or its reply is lost. */
export type CommitFault = 'none' | 'request lost' | 'reply lost';

/** Chooses the fault for a transaction from its operations. */
export type FaultOfCommit = (ops: readonly ZnodeOp[]) => CommitFault;

/** How many values of each znode are kept. */
export const HISTORY_MAX = 10_000;

/** Every ensemble has these, and they cannot be deleted. `paths` leaves them out until they are written. */
const BUILT_IN: ReadonlyMap<string, MapZnode> = new Map(
  ['/zookeeper', '/zookeeper/quota', '/zookeeper/config'].map((path) => [
    path,
    { data: new Uint8Array(0), version: 0 },
  ]),
);

const CHANGES = { create: 'created', set: 'changed', delete: 'deleted' } as const;

/** The same fields as a client's error for a lost connection. */
class LostConnection extends Error {
  readonly retryable = true;
  readonly applied = 'unknown';

  constructor() {
    super('the connection was lost');
  }
}

/**
 * The znodes of a test topology, in memory, with the ensemble's rules.
 * @example
 * const znodes = new MapZnodes();
 * znodes.put('/price', '3');
 * const first = await testTopology({ znodes, pipelines: [{ name: 'p', topic: 'orders' }] });
 * await first.close();
 * const second = await testTopology({ znodes, pipelines: [{ name: 'p', topic: 'orders' }] }); // as after a restart
 * await second.close();
 */
export class MapZnodes {
  #tree = new Map<string, MapZnode>();
  readonly #faults = new Set<FaultOfCommit>();
  readonly #watchers = new Set<() => void>();
  /** Chooses the fault for each commit from its number, starting at 1. */
  faultOf: (commit: number) => CommitFault = () => 'none';
  /** Runs before each commit, and may change the tree. */
  beforeCommit: () => void | Promise<void> = () => {};
  /** The number of commits, including lost ones. */
  commits = 0;
  /** The strings that commits wrote, by path, oldest first. Keeps the last 10,000 per znode. */
  readonly history = new Map<string, string[]>();

  /**
   * Returns a znode's data and version, or null if it does not exist.
   *
   * @example
   * const znodes = new MapZnodes();
   * znodes.put('/app', 'v1');
   * (await znodes.read('/app')).version; // → 0
   * await znodes.read('/nobody'); // → null
   */
  async read(path: string): Promise<MapZnode | null> {
    return this.#tree.get(path) ?? BUILT_IN.get(path) ?? null;
  }

  /**
   * Applies the operations atomically.
   * @returns `conflict` if a znode already exists, is missing, or has a different version
   * @throws EnsembleError where an ensemble refuses, such as NOT_EMPTY for deleting a znode that has children
   * @throws an error with `retryable` and `applied: 'unknown'` if a fault fires, like a client that lost its connection
   *
   * @example
   * const znodes = new MapZnodes();
   * await znodes.commit([{ type: 'create', path: '/app', data: new Uint8Array() }]); // → 'committed'
   * await znodes.commit([{ type: 'delete', path: '/app', version: 7 }]); // → 'conflict'
   */
  async commit(ops: readonly ZnodeOp[]): Promise<'committed' | 'conflict'> {
    this.commits += 1;
    const fault = this.#faultOfCommit(ops);
    if (fault === 'request lost') throw new LostConnection();
    await this.beforeCommit();
    const outcome = this.#apply(ops);
    if (fault === 'reply lost') throw new LostConnection();
    return outcome;
  }

  /**
   * Adds a fault for later commits. `faultOf` decides first, then each added fault, until one returns something other than `none`.
   * @returns a function that removes it; idempotent
   *
   * @example
   * const znodes = new MapZnodes();
   * const stop = znodes.interfere((ops) => (ops.some(({ path }) => path === '/app') ? 'reply lost' : 'none'));
   * const op = { type: 'create', path: '/app', data: Buffer.from('v1') };
   * (await znodes.commit([op]).catch((error) => error)).applied; // → 'unknown'
   * znodes.text('/app'); // → 'v1'
   * stop();
   */
  interfere(fault: FaultOfCommit): () => void {
    this.#faults.add(fault);
    return () => this.#faults.delete(fault);
  }

  /**
   * Returns a znode's data as a string, or null if it does not exist.
   *
   * @example
   * const znodes = new MapZnodes();
   * znodes.put('/app', 'v1');
   * znodes.text('/app'); // → 'v1'
   */
  text(path: string): string | null {
    const found = this.#tree.get(path);
    return found === undefined ? null : Buffer.from(found.data).toString('utf8');
  }

  /**
   * Returns a znode's data parsed as JSON, or null if it does not exist.
   * @throws SyntaxError for invalid JSON
   *
   * @example
   * const znodes = new MapZnodes();
   * znodes.put('/count', '{"orders":2}');
   * znodes.json('/count'); // → { orders: 2 }
   */
  json(path: string): unknown {
    return JSON.parse(this.text(path) ?? 'null');
  }

  /**
   * Writes a znode as another client would: creates it or increments its version. The parent does not have to exist.
   *
   * @example
   * const znodes = new MapZnodes();
   * znodes.put('/limits/orders', '100');
   * znodes.paths; // → ['/limits/orders']
   */
  put(path: string, text: string): void {
    const version = (this.#tree.get(path)?.version ?? -1) + 1;
    const data = Buffer.from(text);
    this.#tree.set(path, { data, version });
    this.#notify([{ type: version === 0 ? 'created' : 'changed', path, data, version }]);
  }

  /**
   * Deletes a znode as another client would. Does nothing if it does not exist.
   *
   * @example
   * const znodes = new MapZnodes();
   * znodes.put('/app', 'v1');
   * znodes.remove('/app');
   * znodes.text('/app'); // → null
   */
  remove(path: string): void {
    if (this.#tree.delete(path)) this.#notify([{ type: 'deleted', path, data: null, version: null }]);
  }

  /**
   * Returns the operations that set a znode's data in the current tree, creating it and its parents if necessary.
   *
   * @example
   * const znodes = new MapZnodes();
   * await znodes.commit(znodes.setOrCreate('/a/b', Buffer.from('v1')));
   * znodes.paths; // → ['/a', '/a/b']
   */
  setOrCreate(path: string, data: Uint8Array): readonly ZnodeOp[] {
    const known = this.#tree.get(path) ?? BUILT_IN.get(path);
    if (known !== undefined) return [{ type: 'set', path, data, version: known.version }];
    const missing: ZnodeOp[] = [];
    for (let at = path.indexOf('/', 1); at !== -1; at = path.indexOf('/', at + 1)) {
      const parent = path.slice(0, at);
      if (!this.#tree.has(parent) && !BUILT_IN.has(parent))
        missing.push({ type: 'create', path: parent, data: new Uint8Array(0) });
    }
    return [...missing, { type: 'create', path, data }];
  }

  /**
   * All paths, sorted.
   *
   * @example
   * new MapZnodes().paths; // → []
   */
  get paths(): readonly string[] {
    return [...this.#tree.keys()].sort();
  }

  /**
   * Emits a znode's current state, then each change. Handlers in a test topology get this as `watch`.
   *
   * @example
   * const znodes = new MapZnodes();
   * const seen = [];
   * znodes.watch('/flag').subscribe(({ type }) => seen.push(type));
   * znodes.put('/flag', 'on');
   * seen; // → ['absent', 'present']
   */
  watch(path: string): Observable<WatchedZnode> {
    return new Observable((subscriber) => {
      let last: MapZnode | undefined | null = null;
      const look = (): void => {
        const found = this.#tree.get(path);
        if (found === last) return;
        last = found;
        if (found === undefined) subscriber.next({ type: 'absent', path, data: null, stat: null });
        else
          subscriber.next({ type: 'present', path, data: Buffer.from(found.data), stat: { version: found.version } });
      };
      this.#watchers.add(look);
      look();
      return () => this.#watchers.delete(look);
    });
  }

  #notify(changes: readonly TreeChange[]): void {
    historyOf(this).add(changes);
    for (const look of this.#watchers) look();
  }

  #faultOfCommit(ops: readonly ZnodeOp[]): CommitFault {
    const first = this.faultOf(this.commits);
    if (first !== 'none') return first;
    for (const faultOf of this.#faults) {
      const other = faultOf(ops);
      if (other !== 'none') return other;
    }
    return 'none';
  }

  #apply(ops: readonly ZnodeOp[]): 'committed' | 'conflict' {
    const next = new Map(this.#tree);
    const changes: TreeChange[] = [];
    for (const op of ops) {
      if (validatePath(op.path) !== null) throw new EnsembleError('BAD_ARGUMENTS', op.path);
      if (op.type === 'delete' && BUILT_IN.has(op.path)) throw new EnsembleError('BAD_ARGUMENTS', op.path);
      if (op.type === 'set' && op.path === '/zookeeper/config') throw new EnsembleError('NO_AUTH', op.path);
      const current = next.get(op.path) ?? BUILT_IN.get(op.path);
      const parent = op.path.slice(0, op.path.lastIndexOf('/'));
      if (op.type === 'create') {
        if (current !== undefined || (parent !== '' && !next.has(parent) && !BUILT_IN.has(parent))) return 'conflict';
        next.set(op.path, { data: op.data, version: 0 });
      } else {
        // -1: whatever version it has.
        if (current === undefined || (op.version !== -1 && current.version !== op.version)) return 'conflict';
        if (op.type === 'delete' && hasChildren(next, op.path)) throw new EnsembleError('NOT_EMPTY', op.path);
        if (op.type === 'delete') next.delete(op.path);
        else if (op.type === 'set') next.set(op.path, { data: op.data, version: current.version + 1 });
      }
      if (op.type !== 'check')
        changes.push({ type: CHANGES[op.type], path: op.path, data: null, version: null, ...next.get(op.path) });
    }
    this.#tree = next;
    this.#notify(changes);
    for (const op of ops) {
      if (op.type === 'delete' || op.type === 'check') continue;
      const texts = this.history.get(op.path) ?? [];
      texts.push(Buffer.from(op.data).toString('utf8'));
      if (texts.length > HISTORY_MAX) texts.shift();
      this.history.set(op.path, texts);
    }
    return 'committed';
  }
}

function hasChildren(tree: ReadonlyMap<string, MapZnode>, parent: string): boolean {
  for (const path of tree.keys()) if (path.startsWith(`${parent}/`)) return true;
  return false;
}
