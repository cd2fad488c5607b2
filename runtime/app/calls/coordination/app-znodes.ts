/**
 * The caller's side of `get`, `set` and `watch`. It checks values against their schemas, and reads and writes znodes through the table
 * of operations.
 */

import { decodeData, encodeValue, pathOf, type ZnodeDefinition } from '../../../../core/hooks/znode-definition.ts';
import { SerialQueues } from '../../../../core/kit/serial-queue.ts';
import type { ZnodeState } from '../../../client/watches/observe.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { noteDefinition } from '../../../events/shared/values/known-schemas.ts';
import { describeInvalid, stringOf, ZnodeValues } from '../../../events/shared/znode-values.ts';
import { map, Observable } from '../../../kit/rxjs.ts';
import type { FeedName, ItemOf, OperationName, ParamsOf, ResultOf } from '../operations/table.ts';
import type { SentZnode } from '../operations/znode-host.ts';

/** Each conflict means that another writer has succeeded, so only an overloaded znode gets this far. */
const CONFLICTS_MAX = 1000;

export interface ZnodeCalls {
  perform<Name extends OperationName>(
    name: Name,
    params: ParamsOf<Name>,
    onStored?: () => void,
  ): Promise<ResultOf<Name>>;
  observe<Name extends FeedName>(name: Name, params: ParamsOf<Name>): Observable<ItemOf<Name>>;
  /** Whether the operations run in this process now, and so write to its log. */
  isHost(): boolean;
  readonly seams: Required<Seams>;
}

type ServedState = ZnodeState & { readonly server: string };

export class AppZnodes {
  readonly #calls: ZnodeCalls;
  readonly #values: ZnodeValues;
  /** Keeps the order of this process's writes, and keeps its functions from conflicting with each other. */
  readonly #writes = new SerialQueues<string>();

  constructor(calls: ZnodeCalls) {
    this.#calls = calls;
    this.#values = new ZnodeValues({
      read: (path) => this.#read(path),
      async report(invalid) {
        if (!calls.isHost()) calls.seams.log.warn(describeInvalid(invalid));
        // A read-only page refuses it. This process has logged it then.
        await calls.perform('reportZnode', invalid).catch(() => {});
      },
    });
  }

  get(znode: string | ZnodeDefinition): Promise<unknown> {
    return this.#values.get(znode);
  }

  watch(znode: ZnodeDefinition): Observable<unknown> {
    return this.#values.watch(znode, this.#served(znode.path), this.#calls.seams.clock);
  }

  states(path: string): Observable<ZnodeState> {
    return new Observable((subscriber) => {
      let lastZxid: number | null | undefined;
      const next = ({ server: _, ...state }: ServedState): void => {
        const zxid = state.stat?.mzxid ?? null;
        if (zxid !== lastZxid) subscriber.next(state);
        lastZxid = zxid;
      };
      const error = (cause: unknown): void => subscriber.error(cause);
      return this.#served(path).subscribe({ next, error, complete: () => subscriber.complete() });
    });
  }

  set(znode: string | ZnodeDefinition, given: unknown): Promise<unknown> {
    const path = pathOf(znode);
    if (typeof znode !== 'string') noteDefinition(znode);
    if (typeof given === 'function')
      return this.#inOrder(path, (onStored) => this.#update(znode, (now) => given(now), onStored));
    return this.#inOrder(path, async (onStored) => {
      const { text, value } = await encode(znode, given);
      await this.#write(znode, { path, text }, onStored);
      return value;
    });
  }

  /** The path's next write begins once this one is stored or has failed. It does not wait for the backup. */
  #inOrder(path: string, write: (onStored: () => void) => Promise<unknown>): Promise<unknown> {
    return new Promise((resolve) => {
      const untilStored = () => new Promise<void>((onStored) => resolve(write(onStored).finally(onStored)));
      void this.#writes.run(path, untilStored);
    });
  }

  async #update(
    znode: string | ZnodeDefinition,
    change: (current: unknown) => unknown,
    onStored: () => void,
  ): Promise<unknown> {
    const path = pathOf(znode);
    for (let conflicts = 0; conflicts < CONFLICTS_MAX; conflicts += 1) {
      const state = await this.#read(path);
      const { text, value } = await encode(znode, await change(await currentOf(znode, state)));
      if (await this.#write(znode, { path, text, version: state.stat?.version ?? -1 }, onStored)) return value;
    }
    throw new Error(`znode ${path} was not set: other writers were faster ${CONFLICTS_MAX} times in a row`);
  }

  async #write(znode: string | ZnodeDefinition, write: ParamsOf<'setZnode'>, onStored: () => void): Promise<boolean> {
    return await this.#calls.perform(typeof znode === 'string' ? 'setZnode' : 'setTypedZnode', write, onStored);
  }

  async #read(path: string): Promise<ServedState> {
    return stateOf(path, await this.#calls.perform('getZnode', { path }));
  }

  #served(path: string): Observable<ServedState> {
    return this.#calls.observe('watchZnode', { path }).pipe(map((sent) => stateOf(path, sent)));
  }
}

function stateOf(path: string, { data, stat, server }: SentZnode): ServedState {
  if (stat === null) return { type: 'absent', path, data: null, stat, server };
  return { type: 'present', path, data: data === null ? null : Buffer.from(data, 'base64'), stat, server };
}

/**
 * Returns the value to pass to the function of a `set`, and throws if the stored value is invalid. If we used the default instead, a
 * typo in a long list would make the next `set` silently replace the whole list.
 */
async function currentOf(znode: string | ZnodeDefinition, state: ZnodeState): Promise<unknown> {
  if (typeof znode === 'string') return stringOf(state);
  const decoded = await decodeData(znode, state.data);
  if ('value' in decoded) return decoded.value;
  throw new TypeError(`znode ${znode.path} has an invalid value (${decoded.problem}): set a valid one first`);
}

async function encode(znode: string | ZnodeDefinition, given: unknown): Promise<{ text: string; value: unknown }> {
  if (typeof znode !== 'string') return await encodeValue(znode, given);
  if (typeof given === 'string') return { text: given, value: given };
  throw new TypeError(`znode ${znode}: expected a string, found ${typeof given}. For JSON, use defineZnode`);
}
