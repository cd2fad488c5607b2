/**
 * Time travel: the znodes at an earlier point in history, the differences between two points, and who last changed a
 * znode. A point is a zxid or a time. Every replica returns the same result. Only Threadkeeper replicas with a data
 * directory support it (`supports('history')`). The commands that read a data directory use the same types.
 */

import type { Blame } from '../../../core/ensemble/history/blame-scan.ts';
import {
  type HistoryQuestion,
  type PastAnswer,
  writeQuestion,
  type ZnodePart,
} from '../../../core/ensemble/history/past-records.ts';
import type { PathChange } from '../../../core/ensemble/history/range-diff.ts';
import { Capability, ExtensionOp } from '../../../core/ensemble/jute/extensions.ts';
import type { Stat } from '../../../core/ensemble/jute/stat.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import { epochMsOf } from '../../../core/kit/given-time.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { toZxid, type Zxid } from '../../../core/kit/zxid.ts';
import type { CallOptions } from '../requests/call-options.ts';
import { checkPath } from '../requests/path.ts';
import { NO_REPLY, type ZnodeChildren, type ZnodeData } from '../requests/replies.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import { SessionHandle } from '../session/session-handle.ts';

/**
 * A point in history. A zxid means the state after that transaction. A Date, an Instant or a ZonedDateTime means the
 * state after the last transaction at or before that time.
 */
export type When = number | Date | { readonly epochMilliseconds: number };

/** The znodes at a point in history. Repeated reads always return the same result. */
export interface PastView {
  /** The zxid of this point in history. */
  zxid(options?: CallOptions): Promise<number>;
  getData(path: string, options?: CallOptions): Promise<ZnodeData>;
  getChildren(path: string, options?: CallOptions): Promise<ZnodeChildren>;
  /** @returns null if the znode did not exist */
  exists(path: string, options?: CallOptions): Promise<Stat | null>;
}

/** Options for comparing the tree at two moments. */
export interface DiffOptions extends CallOptions {
  /** Limits the result to this znode and its descendants. Default `/`. */
  readonly path?: string | undefined;
}

/** Reads the tree as it was, compares two moments, and finds the transactions that changed a znode. */
export interface Past {
  at(when: When): PastView;
  /** @param to  default: now */
  diff(from: When, to?: When, options?: DiffOptions): Promise<readonly PathChange[]>;
  blame(path: string, options?: CallOptions): Promise<Blame>;
}

type AnswerTo<Type extends PastAnswer['type']> = PastAnswer & { readonly type: Type };

const UNSUPPORTED =
  'this server keeps no history that can be read: connect to a Threadkeeper ensemble with a data directory (inMemory: ' +
  'false), or read the files of one with "threadkeeper history DIR"';

/** The client's method that asks a question, to name in `onRetry`. */
const OPERATIONS = { zxid: 'at', znode: 'at', diff: 'diff', blame: 'blame' } as const;

/** The client's methods for reading history. */
export class PastHandle extends SessionHandle implements Past {
  /**
   * Returns a view of the znodes at an earlier zxid or time (`When`). The connected replica reads its files without
   * delaying other requests, back to its oldest snapshot (`autopurgeSnapRetainCount`). You need read permission on a
   * znode both now and at that time. Of a znode that has been deleted since, you get the Stat and the children, but
   * `getData` fails with NO_NODE. Reads can also fail with:
   * - CompactedError (COMPACTED) if the time is before the oldest snapshot. The error has the oldest zxid and time.
   * - EnsembleError BAD_ARGUMENTS for a future zxid, NO_NODE, NO_AUTH or CONNECTION_LOSS.
   * - THROTTLED_OP if the replica is already serving 64 history requests.
   * - UNIMPLEMENTED from Apache ZooKeeper and in-memory ensembles. See `supports('history')`.
   * @example
   * await client.connected();
   * const { stat } = await client.create2('/config', 'old');
   * await client.setData('/config', 'new');
   * if (client.supports('history')) {
   *   const { data } = await client.at(stat.czxid).getData('/config');
   *   data.toString(); // → 'old'
   * }
   */
  at(when: When): PastView {
    let resolved: Promise<Zxid> | null = null;
    const zxid = async (options: CallOptions = {}): Promise<Zxid> => {
      checkOptionNames('a read of the past', options, ['signal']);
      // Looked up only once, so that all reads are of one state. After a failure it is looked up again.
      resolved ??= this.#zxidOf(when, options).catch((error: unknown) => {
        resolved = null;
        throw error;
      });
      return resolved;
    };
    const read = async (path: string, part: ZnodePart, options: CallOptions = {}): Promise<AnswerTo<'znode'>> => {
      checkPath(path);
      const question = { type: 'znode', zxid: await zxid(options), path: this.#toServer(path), part } as const;
      return await this.#askPast(question, path, options);
    };
    return {
      zxid,
      async getData(path, options): Promise<ZnodeData> {
        const { data, stat } = await read(path, 'data', options);
        return { data: data === null ? null : Buffer.from(data.buffer, data.byteOffset, data.length), stat };
      },
      async getChildren(path, options): Promise<ZnodeChildren> {
        const { children, stat } = await read(path, 'children', options);
        return { children, stat };
      },
      async exists(path, options): Promise<Stat | null> {
        return (await unlessAbsent(read(path, 'stat', options)))?.stat ?? null;
      },
    };
  }

  /**
   * Returns the znodes that differ between two points in history, sorted by path, each with the last transaction that
   * changed it. Znodes that were both created and deleted in between are omitted. The whole result is held in memory;
   * use `path` to limit it. Fails like the reads of `at`.
   * @param last  default: now
   * @example
   * await client.connected();
   * const { stat } = await client.create2('/a');
   * await client.create('/a/b');
   * if (client.supports('history')) {
   *   const changes = await client.diff(stat.czxid, undefined, { path: '/a' });
   *   changes.map(({ path, type }) => `${type} ${path}`); // → ['created /a/b']
   * }
   */
  async diff(first: When, last?: When, options: DiffOptions = {}): Promise<readonly PathChange[]> {
    checkOptionNames('diff', options, ['path', 'signal']);
    const { path = '/' } = options;
    checkPath(path);
    const from = await this.#zxidOf(first, options);
    let to = last === undefined ? null : await this.#zxidOf(last, options);
    const changes: PathChange[] = [];
    for (let after: string | null = null, isLast = false; !isLast;) {
      const question: HistoryQuestion = { type: 'diff', from, to, path: this.#toServer(path), after };
      const page: AnswerTo<'diff'> = await this.#askPast(question, path, options);
      // The first page fixes the current zxid, and the next pages use it.
      to = page.to;
      // Otherwise a server whose pages do not advance would cause an endless loop.
      isLast = page.isLast || page.after === null || (after !== null && page.after <= after);
      after = page.after;
      for (const row of page.rows) changes.push({ ...row, path: this.requester.chroot.toClient(row.path) });
    }
    return changes;
  }

  /**
   * Shows who last changed a znode: the latest transactions that created it, wrote its data, set its ACL, changed its
   * children, or deleted it. For changes older than the oldest log, only the zxid and time are known, not the session
   * and request. Fails like the reads of `at`.
   * @example
   * await client.connected();
   * await client.create('/config', 'v1');
   * await client.setData('/config', 'v2');
   * if (client.supports('history')) {
   *   const { created, changed } = await client.blame('/config');
   *   [created.op, changed.op, changed.session]; // → ['create', 'setData', client.sessionId]
   * }
   */
  async blame(path: string, options: CallOptions = {}): Promise<Blame> {
    checkOptionNames('blame', options, ['signal']);
    checkPath(path);
    const { blame } = await this.#askPast({ type: 'blame', path: this.#toServer(path) }, path, options);
    return { ...blame, path };
  }

  async #zxidOf(when: When, options: CallOptions): Promise<Zxid> {
    if (typeof when === 'number') {
      if (Number.isSafeInteger(when) && when >= 0) return toZxid(when);
      throw new EnsembleError('BAD_ARGUMENTS', null, `${when} is not a zxid; pass a time as a Date`);
    }
    const time = epochMsOf(when);
    if (Number.isNaN(time)) throw new EnsembleError('BAD_ARGUMENTS', null, 'the date is invalid');
    return (await this.#askPast({ type: 'zxid', time }, null, options)).zxid;
  }

  async #askPast<Question extends HistoryQuestion>(
    question: Question,
    path: string | null,
    options: CallOptions,
  ): Promise<AnswerTo<Question['type']>> {
    const call = { operation: OPERATIONS[question.type], path, repetition: 'read', signal: options.signal } as const;
    const answer = await this.run(call, async () => {
      await this.connected({ signal: options.signal });
      return await this.#lookUp(question, path, options);
    });
    if (isAnswerTo(question, answer)) return answer;
    throw new EnsembleError('SYSTEM_ERROR', path, `the response belongs to another request (${answer.type})`);
  }

  #lookUp(question: HistoryQuestion, path: string | null, { signal }: CallOptions): Promise<PastAnswer> {
    const { session } = this.requester;
    return new Promise((resolve, reject) => {
      if ((session.link.capabilities & Capability.history) === 0) {
        throw new EnsembleError('UNIMPLEMENTED', path, UNSUPPORTED);
      }
      const onAbort = (): void => {
        session.past.remove(id);
        reject(signal?.reason);
      };
      const end = (): void => signal?.removeEventListener('abort', onAbort);
      const settlement = {
        resolve: (answer: PastAnswer): void => {
          end();
          resolve(answer);
        },
        reject: (error: unknown): void => {
          end();
          reject(error);
        },
      };
      const id = session.past.add({ question, path, settlement });
      signal?.addEventListener('abort', onAbort, { once: true });
      const body = { id, question };
      const spec = { op: ExtensionOp.askPast, writeBody: writeQuestion, body, path, shape: NO_REPLY };
      const onRefused = (error: unknown): void => {
        session.past.remove(id);
        settlement.reject(error);
      };
      session.submit(spec, { resolve: () => undefined, reject: onRefused }, signal);
    });
  }

  #toServer(path: string): string {
    return this.requester.chroot.toServer(path);
  }
}

function isAnswerTo<Question extends HistoryQuestion>(
  question: Question,
  answer: PastAnswer,
): answer is AnswerTo<Question['type']> {
  return answer.type === question.type;
}
