/**
 * Turns the states of znodes into typed values, for an app and for a handler's context.
 *
 *     missing or empty ──▶ the default
 *     valid            ──▶ its value, which becomes the last good one
 *     invalid          ──▶ it is reported once, and readers keep the last good value, or the default
 *
 * The last good value is the newest valid text that writers have kept (values/kept-texts.ts) or that this reader has seen. It needs
 * both, because other ZooKeeper clients keep nothing.
 */

// Every pool thread loads this file, so it leaves out the rest of kit/rxjs.ts.
import { Observable } from 'rxjs/internal/Observable';
import type { Clock } from '../../../core/hooks/steps.ts';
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
import { pauseIn } from './safe-subscribers.ts';
import { type KeptText, recordPathOf, textsIn, type ZnodeContent } from './values/kept-texts.ts';
import { noteDefinition } from './values/known-schemas.ts';

/** Beyond this number, a reader forgets the znode that it has read longest ago. */
const REMEMBERED_MAX = 10_000;

/** `server` names the runtime that has read it. The next one needs its own report. */
export type ReadZnode = WatchedZnode & ZnodeContent & { readonly server?: string };

type EarlierText = Pick<KeptText, 'version' | 'text'>;

interface Remembered {
  /** The last valid text. A znode that was deleted and created again has another `czxid`. */
  good: (EarlierText & { readonly czxid: number | undefined }) | null;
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
    const found = (await this.#decode(znode, state)) ?? (await newestValid(znode, await this.#readKept(state)));
    return found.value;
  }

  /** Emits a value only if its text has changed. */
  watch<Value>(znode: ZnodeDefinition<unknown, Value>, states: Observable<ReadZnode>, clock: Clock): Observable<Value> {
    return new Observable((subscriber) => {
      const inOrder = new SerialQueue();
      let newest: ReadZnode | undefined;
      let last: string | undefined;
      const emit = async (state: ReadZnode): Promise<void> => {
        let found = await this.#decode(znode, state);
        if (found === null) {
          const kept = await this.#readKept(state).catch(() => null);
          // A watch outlasts an outage, and must not emit the default meanwhile.
          if (kept === null) return pauseIn(subscriber, clock, () => state === newest && next(state));
          found = await newestValid(znode, kept);
        }
        if (found.text !== last) subscriber.next(found.value);
        last = found.text;
      };
      const next = (state: ReadZnode): void => {
        newest = state;
        inOrder.run(() => emit(state)).catch((error: unknown) => subscriber.error(error));
      };
      return states.subscribe({
        next,
        error: (error: unknown) => void inOrder.run(() => subscriber.error(error)),
        complete: () => void inOrder.run(() => subscriber.complete()),
      });
    });
  }

  /** Reports an invalid value, and returns null for it. */
  async #decode<Value>(znode: ZnodeDefinition<unknown, Value>, state: ReadZnode): Promise<ValidValue<Value> | null> {
    const { path } = znode;
    noteDefinition(znode);
    const decoded = await decodeData(znode, state.data);
    const remembered = this.#remember(path);
    const version = state.stat?.version ?? -1;
    if ('value' in decoded) {
      remembered.good = { text: decoded.text, version, czxid: state.stat?.czxid };
      return decoded;
    }
    const identity = `${state.server} ${version} ${decoded.problem}`;
    if (remembered.reported !== identity) {
      remembered.reported = identity;
      await this.#source.report({ path, version, problem: decoded.problem });
    }
    return null;
  }

  async #readKept(state: ReadZnode): Promise<readonly EarlierText[]> {
    const kept = textsIn(await this.#source.read(recordPathOf(state.path)), state);
    const { good } = this.#remember(state.path);
    return good !== null && good.czxid === state.stat?.czxid ? [...kept, good] : kept;
  }

  #remember(path: string): Remembered {
    const remembered = this.#remembered.get(path) ?? { good: null, reported: null };
    this.#remembered.delete(path);
    const [oldest] = this.#remembered.keys();
    if (oldest !== undefined && this.#remembered.size >= REMEMBERED_MAX) this.#remembered.delete(oldest);
    this.#remembered.set(path, remembered);
    return remembered;
  }
}

async function newestValid<Value>(
  znode: ZnodeDefinition<unknown, Value>,
  texts: readonly EarlierText[],
): Promise<ValidValue<Value>> {
  for (const { text } of texts.toSorted((a, b) => b.version - a.version)) {
    const decoded = await decodeData(znode, Buffer.from(text));
    if ('value' in decoded) return decoded;
  }
  return { text: '', value: await defaultOf(znode) };
}

/** What `get` gives for a path. */
export function stringOf({ type, data }: WatchedZnode): string | null {
  return type === 'absent' ? null : (data?.toString() ?? '');
}

export function describeInvalid({ path, problem }: InvalidZnode): string {
  return `znode ${path} has an invalid value, so its readers keep the last good one, or the default: ${problem}`;
}
