/**
 * Changes the user's znodes for `set`, handlers, the web page and the shell. It adds two things to a plain transaction: a value
 * outlives a lock of its path (containers.ts), and readers get texts to fall back on (kept-texts.ts).
 *
 * Neither may fail a change that would work without it. If the ensemble refuses one, we warn, and make the change anyway.
 */

import { JUTE_MAX_BUFFER } from '../../../../core/ensemble/jute/frame.ts';
import type { Stat } from '../../../../core/ensemble/jute/stat.ts';
import { EnsembleError, isOutcome, messageOf } from '../../../../core/kit/errors.ts';
import { isNoSession } from '../../../../core/kit/ids.ts';
import type { Client } from '../../../client/client.ts';
import { ANCHOR, type Found, hasAnchor, makePermanent } from '../../../client/recipes/containers.ts';
import { persist } from '../../../client/recipes/persist.ts';
import { ANY_VERSION } from '../../../client/requests/call-options.ts';
import type { Data } from '../../../client/requests/data.ts';
import { childOf } from '../../../client/requests/path.ts';
import { deletePaths, listPaths, readSubtree } from '../../../client/requests/subtree.ts';
import { TransactionError, type TransactionOp, type TransactionResult } from '../../../client/requests/transaction.ts';
import { unlessAbsent } from '../../../client/requests/unless-absent.ts';
import { LogThrottle } from '../../../kit/log-throttle.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { isRetryable } from '../../../kit/retry.ts';
import { isReserved, requestBytes } from '../znodes.ts';
import { recordPathOf, subjectOf } from './kept-texts.ts';
import { planRecord } from './record-change.ts';

/** How many znodes are read at once. */
const WINDOW = 500;
/** After this many, a write without a version no longer insists on the text that it has read. A busy handler could starve it. */
const CONFLICTS_MAX = 10;
const NOT_KEPT = 'keeps no last good value';
const NOT_CLEARED = 'may leave old texts in /threadkeeper';
const NOT_PERMANENT = 'loses its value if a lock, an election or a group has created it';

/** A handler may repeat a write with each event, and for many znodes. So all writers of a session share a throttle. */
const throttles = new WeakMap<Client, LogThrottle>();

interface ValueWriterOptions {
  readonly warn: (text: string) => void;
  /** The text that it writes, if a schema has accepted it. */
  readonly typed?: string | undefined;
}

interface CallOptions {
  readonly version?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What surrounds the caller's operations in their transaction. */
interface Additions {
  /** They fail if a znode has changed since we read it. */
  readonly before: readonly TransactionOp[];
  readonly records: readonly TransactionOp[];
}

const NOTHING: Additions = { before: [], records: [] };

/** Its methods behave like the client's. */
export class ValueWriter {
  readonly #client: Client;
  readonly #options: ValueWriterOptions;

  constructor(client: Client, options: ValueWriterOptions) {
    this.#client = client;
    this.#options = options;
  }

  async setData(path: string, data: Data, { version, signal }: CallOptions = {}): Promise<Stat> {
    const [result] = await this.multi([{ type: 'setData', path, data, version }], { signal }).catch(throwPlain);
    if (result?.type !== 'setData') throw new EnsembleError('MARSHALLING_ERROR', path);
    return result.stat;
  }

  async delete(path: string, { version, signal }: CallOptions = {}): Promise<void> {
    await this.multi([{ type: 'delete', path, version }], { signal }).catch(throwPlain);
  }

  /** Like `deleteSubtree`. The records follow afterwards: readers ignore that of a deleted znode. */
  async deleteSubtree(root: string, batch = WINDOW): Promise<number> {
    const paths = listPaths(await readSubtree(this.#client, root), root).reverse();
    await this.deletePaths(paths, batch);
    return paths.length;
  }

  /** Deletes those that exist, in this order. @throws EnsembleError NOT_EMPTY for one whose child is not before it */
  async deletePaths(paths: readonly string[], batch = WINDOW): Promise<void> {
    await deletePaths(this.#client, paths, batch);
    await deletePaths(this.#client, paths.map(recordPathOf), batch).catch(
      this.#ifRefused(paths.at(-1) ?? '/', NOT_CLEARED, undefined),
    );
  }

  async multi(ops: readonly TransactionOp[], { signal }: CallOptions = {}): Promise<readonly TransactionResult[]> {
    for (let conflicts = 0; ; conflicts += 1) {
      const planned = await raceAbort(this.#planAll(ops), signal);
      const before = planned.before.filter(({ type }) => type !== 'check' || conflicts < CONFLICTS_MAX);
      try {
        const results = await this.#commit([...before, ...ops], planned.records, signal);
        return results.slice(before.length, before.length + ops.length);
      } catch (error) {
        const isOurs = error instanceof TransactionError && error.applied === 'no' && error.index < before.length;
        if (!isOurs || !isOutcome(error, 'BAD_VERSION', 'NO_NODE')) throw error;
      }
    }
  }

  /** Records that are refused, or too large for the same request, follow one by one. */
  async #commit(ops: readonly TransactionOp[], records: readonly TransactionOp[], signal?: AbortSignal) {
    const client = this.#client;
    const all = [...ops, ...records];
    try {
      if (records.length > 0 && requestBytes(all) <= JUTE_MAX_BUFFER) return await client.multi(all, { signal });
    } catch (error) {
      const isOfCaller = error instanceof TransactionError && error.index < ops.length;
      if (isOfCaller || !isRefusal(error)) throw error;
    }
    const results = await client.multi(ops, { signal });
    const writes = records.map((op) =>
      persist(client, () => client.multi([op], { signal }), signal).catch((error: unknown) =>
        this.#warn(subjectOf(op.path) ?? op.path, NOT_KEPT, messageOf(error)),
      ),
    );
    await Promise.all(writes);
    return results;
  }

  async #planAll(ops: readonly TransactionOp[]): Promise<Additions> {
    // Only a znode's first operation meets the text that we read.
    const firsts = new Map<string, TransactionOp>();
    for (const op of ops.filter(isChange)) if (!firsts.has(op.path)) firsts.set(op.path, op);
    const waiting = [...firsts.values()];
    const plan = async (op: TransactionOp): Promise<Additions> => {
      const planning = this.#plan(op).catch(this.#ifRefused(op.path, NOT_KEPT, NOTHING));
      // A single write of a missing znode fails here, or it could hit a container that a lock creates next.
      if (ops.length === 1) return await planning;
      return (await unlessAbsent(planning)) ?? NOTHING;
    };
    const plans: Additions[] = [];
    while (waiting.length > 0) plans.push(...(await Promise.all(waiting.splice(0, WINDOW).map(plan))));
    return { before: plans.flatMap(({ before }) => before), records: plans.flatMap(({ records }) => records) };
  }

  async #plan(op: TransactionOp): Promise<Additions> {
    const { path } = op;
    if (op.type === 'create') {
      const isTypedValue = this.#options.typed !== undefined && op.mode !== 'ephemeral';
      return isTypedValue ? { before: [], records: await this.#planRecord(op, null) } : NOTHING;
    }
    const found = await (op.type === 'delete' ? this.#read(path) : this.#readPermanent(path));
    // An ephemeral znode would leave its record behind.
    if (!isNoSession(found.stat.ephemeralOwner)) return NOTHING;
    const before: TransactionOp[] = [];
    if ((op.version ?? ANY_VERSION) === ANY_VERSION) before.push({ type: 'check', path, version: found.stat.version });
    if (op.type === 'delete' && (await hasAnchor(this.#client, path, found.stat)))
      before.push({ type: 'delete', path: childOf(path, ANCHOR) });
    return { before, records: await this.#planRecord(op, found) };
  }

  #planRecord(op: TransactionOp, found: Found | null): Promise<readonly TransactionOp[]> {
    const onRefusal = (reason: string): void => this.#warn(op.path, NOT_KEPT, reason);
    const change = { op, found, typed: this.#options.typed, onRefusal };
    return planRecord(this.#client, change).catch(this.#ifRefused(op.path, NOT_KEPT, []));
  }

  async #readPermanent(path: string): Promise<Found> {
    for (;;) {
      const found = await this.#read(path);
      if (await makePermanent(this.#client, path, found).catch(this.#ifRefused(path, NOT_PERMANENT, true)))
        return found;
    }
  }

  /** @throws EnsembleError NO_NODE, but not just because the server lags */
  async #read(path: string): Promise<Found> {
    const found = await unlessAbsent(this.#client.getData(path));
    return found ?? (await this.#client.getData(path, { linearizable: true }));
  }

  #ifRefused<Result>(path: string, effect: string, otherwise: Result): (error: unknown) => Result {
    return (error) => {
      if (!isOutcome(error, 'NO_AUTH', 'INVALID_ACL', 'QUOTA_EXCEEDED', 'REPLY_TOO_LARGE')) throw error;
      this.#warn(path, effect, error.message);
      return otherwise;
    };
  }

  #warn(path: string, effect: string, reason: string): void {
    const { clock } = this.#client;
    const throttle = throttles.getOrInsertComputed(
      this.#client,
      () => new LogThrottle({ elapsedMs: () => clock.nowMs() }),
    );
    throttle.offer(effect, '', (summary) => this.#options.warn(`znode ${path} ${effect}: ${reason}${summary}`));
  }
}

function isChange({ type, path }: TransactionOp): boolean {
  return type !== 'check' && !isReserved(path);
}

function isRefusal(error: unknown): boolean {
  return error instanceof EnsembleError && error.applied === 'no' && !isRetryable(error);
}

/** The caller has asked for no transaction, so its error should name none. */
function throwPlain(error: unknown): never {
  throw error instanceof TransactionError ? new EnsembleError(error.code, error.path, null, error.applied) : error;
}
