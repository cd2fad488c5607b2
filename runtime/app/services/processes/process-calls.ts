/**
 * How processes call each other, through the ensemble alone: none needs to reach another.
 *
 *     caller creates /threadkeeper/calls/<callee's id>/@<random> ─▶ callee replaces its data with the reply ─▶ caller deletes it
 *
 * The znode is ephemeral, so a callee learns that its caller has given up or died. Both messages are encrypted (sealing.ts).
 *
 * Each process watches its own inbox, so a call wakes no other.
 */

import { randomUUID } from 'node:crypto';
import { hasCode, messageOf } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { ObservableClient, ZnodeState } from '../../../client/index.ts';
import { removeZnode } from '../../../client/recipes/pending-work.ts';
import { persist } from '../../../client/recipes/persist.ts';
import { unlessAbsent, unlessExists } from '../../../client/requests/unless-absent.ts';
import { raceAbort, untilAborted } from '../../../kit/race-abort.ts';
import { sharedAbort, withAnySignal } from '../../../kit/shared-abort.ts';
import { PROCESSES_PATH, type ProcessFacts, parseFacts } from '../health/process-facts.ts';
import type { Sealer } from './sealing.ts';

export const CALLS_PATH = '/threadkeeper/calls';
/** Half of what ZooKeeper takes by default. */
export const MESSAGE_BYTES_MAX = 512 << 10;

/** @param signal  is aborted once the caller has ended the call, which may be long after the reply */
export type Respond = (name: string, params: unknown, signal: AbortSignal) => Promise<unknown>;

export type Reply<Value> = { readonly process: ProcessFacts } & (
  | { readonly type: 'value'; readonly value: Value }
  | { readonly type: 'failed' | 'silent' | 'gone'; readonly problem: string; readonly lacksPipeline?: boolean }
);

interface CallsOptions {
  readonly client: ObservableClient;
  readonly sealer: Sealer;
  /** Absent for a session that only makes calls. */
  readonly callee?: { readonly id: string; readonly respond: Respond };
  /** The end of the membership. */
  readonly ended: AbortSignal;
  readonly warn: (error: unknown) => void;
  /** The parent of the callees' znodes. Default: that of the members. */
  readonly listedAt?: string;
}

/** The inbox is a container with an ephemeral child, so the ensemble deletes it after the process's last session. */
export async function openInbox(client: ObservableClient, id: string): Promise<void> {
  const inbox = `${CALLS_PATH}/${id}`;
  await persist(client, () => client.create(inbox, null, { mode: 'container' })).catch(unlessExists);
  await persist(client, () => client.create(`${inbox}/open-`, null, { mode: 'ephemeralSequential' }));
}

export class ProcessCalls {
  readonly #options: CallsOptions;
  readonly #listedAt: string;

  constructor(options: CallsOptions) {
    this.#options = options;
    this.#listedAt = options.listedAt ?? PROCESSES_PATH;
  }

  /** Calls from the same session to the processes of another list. */
  among(listedAt: string): ProcessCalls {
    return new ProcessCalls({ ...this.#options, listedAt });
  }

  get client(): ObservableClient {
    return this.#options.client;
  }

  isOwn({ id }: ProcessFacts): boolean {
    return id === this.#options.callee?.id;
  }

  /** Responds to calls until the membership ends. */
  serve(): void {
    const { client, callee, ended, warn } = this.#options;
    const parent = `${CALLS_PATH}/${callee?.id}`;
    const serving = new Map<string, AbortController>();
    const onCalls = (children: readonly string[] | null): void => {
      const calls = new Set(children?.filter((child) => child.startsWith('@')));
      for (const [call, open] of serving) {
        if (calls.delete(call)) continue;
        serving.delete(call);
        open.abort(new Error('the calling process has given up'));
      }
      for (const call of calls) {
        const open = sharedAbort();
        serving.set(call, open);
        unlessAbsent(this.#reply(`${parent}/${call}`, open.signal)).catch(warn);
      }
    };
    const watch = client.watchChildren$(parent).subscribe({ next: ({ children }) => onCalls(children), error: warn });
    void untilAborted(ended).then(() => {
      watch.unsubscribe();
      onCalls([]);
    });
  }

  /** All processes that had joined before the call, sorted by name. @throws the signal's reason while the ensemble is unreachable */
  async list(signal: AbortSignal): Promise<readonly ProcessFacts[]> {
    const { client } = this;
    const factsOf = async (name: string) =>
      parseFacts(name, (await unlessAbsent(client.getData(`${this.#listedAt}/${name}`)))?.data ?? null) ?? [];
    const read = async (): Promise<readonly ProcessFacts[]> => {
      const [, { children }] = await Promise.all([client.sync(this.#listedAt), client.getChildren(this.#listedAt)]);
      return (await Promise.all([...children].sort().map(factsOf))).flat();
    };
    return await raceAbort(persist(client, read, signal), signal);
  }

  /** Never rejects. @param signal  ends the call, so abort it after the reply too */
  async call(process: ProcessFacts, name: string, params: unknown, signal: AbortSignal): Promise<Reply<unknown>> {
    const failure = (type: 'failed' | 'silent' | 'gone', what: string) => ({
      process,
      type,
      problem: `process ${process.name} ${what}`,
    });
    if (process.publicKey === undefined) return failure('silent', 'does not respond');
    try {
      const reply = this.isOwn(process)
        ? { value: await raceAbort(this.#respond(name, params, signal), signal) }
        : await this.#send(process, this.#sealed({ name, params }, process.publicKey), signal);
      if (reply === null) return failure('gone', 'has left');
      const { value, error, lacksPipeline } = propertiesOf(reply);
      if (error === undefined) return { process, type: 'value', value };
      return { ...failure('failed', `has failed: ${error}`), lacksPipeline: lacksPipeline === true };
    } catch (error) {
      return signal.aborted
        ? failure('silent', 'does not respond')
        : failure('failed', `has failed: ${messageOf(error)}`);
    }
  }

  /** @returns null if the process has left */
  async #send(callee: ProcessFacts, request: Buffer, signal: AbortSignal): Promise<unknown> {
    const { client, sealer, ended, warn } = this.#options;
    // A short name, because the callee lists all its open calls at each change.
    const path = `${CALLS_PATH}/${callee.id}/@${randomUUID().slice(-12)}`;
    const create = () => client.create(path, request, { mode: 'ephemeral' });
    const created = unlessAbsent(persist(client, create, signal).catch(unlessExists));
    Promise.allSettled([created, untilAborted(signal)])
      .then(() => removeZnode(client, path))
      .catch(warn);
    return await withAnySignal([signal, ended], async (until, abort) => {
      // The inbox has gone with its process.
      if ((await raceAbort(created, until)) === null) return null;
      const isGone = ({ data }: ZnodeState): boolean => parseFacts(callee.name, data)?.publicKey !== callee.publicKey;
      return await Promise.race([
        this.#until(path, ({ stat }) => stat?.version !== 0, until).then(({ data }) => sealer.open(data).message),
        this.#until(`${this.#listedAt}/${callee.name}`, isGone, until).then(() => null),
      ]).finally(() => abort(null));
    });
  }

  #until(path: string, isWanted: (state: ZnodeState) => boolean, signal: AbortSignal): Promise<ZnodeState> {
    const found = new Promise<ZnodeState>((resolve, reject) => {
      const watch = this.client
        .watch$(path)
        .subscribe({ next: (state) => isWanted(state) && resolve(state), error: reject });
      void untilAborted(signal).then(() => watch.unsubscribe());
    });
    return raceAbort(found, signal);
  }

  async #respond(...call: Parameters<Respond>): Promise<unknown> {
    return await this.#options.callee?.respond(...call);
  }

  async #reply(path: string, signal: AbortSignal): Promise<void> {
    const { client, sealer } = this.#options;
    const { message, sender } = sealer.open((await persist(client, () => client.getData(path))).data);
    const { name, params } = propertiesOf(message);
    const reply = await this.#respond(String(name), params, signal)
      .then((value) => this.#sealed({ value }, sender))
      .catch((error: unknown) =>
        this.#sealed({ error: messageOf(error), lacksPipeline: hasCode(error, 'UNKNOWN_PIPELINE') }, sender),
      );
    if (!signal.aborted) await persist(client, () => client.setData(path, reply));
  }

  #sealed(message: object, receiver: string): Buffer {
    const data = this.#options.sealer.seal(message, receiver);
    if (data.length <= MESSAGE_BYTES_MAX) return data;
    throw new RangeError(`a message between processes takes up to ${MESSAGE_BYTES_MAX} bytes, not ${data.length}`);
  }
}

export function valuesIn<Value>(replies: readonly Reply<Value>[]): Value[] {
  return replies.flatMap((reply) => (reply.type === 'value' ? [reply.value] : []));
}

/** Describes the calls that have failed. Empty if all have succeeded. */
export function problemsIn(replies: readonly Reply<unknown>[]): string {
  return replies.flatMap((reply) => (reply.type === 'value' ? [] : reply.problem)).join('; ');
}
