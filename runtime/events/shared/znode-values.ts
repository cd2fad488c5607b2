/**
 * Turns the states of znodes into typed values, for an app and for a handler's context.
 *
 *     missing or empty ──▶ the default
 *     valid            ──▶ its value, which becomes the last good one
 *     invalid          ──▶ it is reported once, and readers keep the last good value, or the default
 */

// Every pool thread loads this file, so it leaves out the rest of kit/rxjs.ts.
import { Observable } from 'rxjs/internal/Observable';
import type { WatchedZnode } from '../../../core/hooks/tree-access.ts';
import {
  decodeData,
  defaultOf,
  type InvalidZnode,
  pathOf,
  type ValidValue,
  type ZnodeDefinition,
  type ZnodeSource,
} from '../../../core/hooks/znode-definition.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';

/** Beyond this number, the znode that was read longest ago falls back to its default if it becomes invalid. */
const REMEMBERED_MAX = 10_000;

/** `server` names the runtime that has read it. The next one needs its own report. */
export type ReadZnode = WatchedZnode & { readonly server?: string };

interface Remembered {
  /** The last valid text. Empty for the default. */
  good: string;
  /** Identifies the state that was reported last. */
  reported: string | null;
}

export class ZnodeValues {
  readonly #source: ZnodeSource;
  readonly #remembered = new Map<string, Remembered>();

  constructor(source: ZnodeSource) {
    this.#source = source;
  }

  get<Value>(znode: ZnodeDefinition<unknown, Value>): Promise<Value>;
  get(path: string): Promise<string | null>;
  get(znode: string | ZnodeDefinition): Promise<unknown>;
  async get(znode: string | ZnodeDefinition): Promise<unknown> {
    const state = await this.#source.read(pathOf(znode));
    if (typeof znode === 'string') return stringOf(state);
    return (await this.#valueOf(znode, state)).value;
  }

  /** Emits a value only if its text has changed. */
  watch<Value>(znode: ZnodeDefinition<unknown, Value>, states: Observable<ReadZnode>): Observable<Value> {
    return new Observable((subscriber) => {
      const inOrder = new SerialQueue();
      let last: string | undefined;
      const emit = async (state: ReadZnode): Promise<void> => {
        const { text, value } = await this.#valueOf(znode, state);
        if (text !== last) subscriber.next(value);
        last = text;
      };
      return states.subscribe({
        next: (state) => void inOrder.run(() => emit(state)).catch((error: unknown) => subscriber.error(error)),
        error: (error: unknown) => void inOrder.run(() => subscriber.error(error)),
        complete: () => void inOrder.run(() => subscriber.complete()),
      });
    });
  }

  async #valueOf<Value>(znode: ZnodeDefinition<unknown, Value>, state: ReadZnode): Promise<ValidValue<Value>> {
    const { path } = znode;
    const decoded = await decodeData(znode, state.data);
    const remembered = this.#remember(path);
    if ('value' in decoded) {
      remembered.good = decoded.text;
      return decoded;
    }
    const version = state.stat?.version ?? 0;
    const identity = `${state.server} ${version} ${decoded.problem}`;
    if (remembered.reported !== identity) {
      remembered.reported = identity;
      await this.#source.report({ path, version, problem: decoded.problem });
    }
    return await fallbackOf(znode, remembered.good);
  }

  #remember(path: string): Remembered {
    const remembered = this.#remembered.get(path) ?? { good: '', reported: null };
    this.#remembered.delete(path);
    const [oldest] = this.#remembered.keys();
    if (oldest !== undefined && this.#remembered.size >= REMEMBERED_MAX) this.#remembered.delete(oldest);
    this.#remembered.set(path, remembered);
    return remembered;
  }
}

/** Another definition of the same path may have accepted the last good text. */
async function fallbackOf<Value>(znode: ZnodeDefinition<unknown, Value>, good: string): Promise<ValidValue<Value>> {
  const decoded = await decodeData(znode, Buffer.from(good));
  return 'value' in decoded ? decoded : { text: '', value: await defaultOf(znode) };
}

/** What `get` gives for a path. */
export function stringOf({ type, data }: WatchedZnode): string | null {
  return type === 'absent' ? null : (data?.toString() ?? '');
}

export function describeInvalid({ path, problem }: InvalidZnode): string {
  return `znode ${path} has an invalid value, so its readers keep the last good one, or the default: ${problem}`;
}
