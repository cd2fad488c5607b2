/**
 * The membership of this process for the time of one session: its znode, the list of all processes, the elections, and its
 * calls. When the session ends, other processes take over its generators.
 */

import { isOutcome } from '../../../../core/kit/errors.ts';
import { formatSessionId, type SessionId } from '../../../../core/kit/ids.ts';
import { baseName } from '../../../../core/kit/path.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import type { Client } from '../../../client/client.ts';
import type { ObservableClient } from '../../../client/index.ts';
import { ChildrenCache } from '../../../client/recipes/children-cache.ts';
import { removeZnode } from '../../../client/recipes/pending-work.ts';
import { persist } from '../../../client/recipes/persist.ts';
import { unlessAbsent } from '../../../client/requests/unless-absent.ts';
import { idleTimer, within } from '../../../kit/race-abort.ts';
import { sharedAbort, sharedSignal } from '../../../kit/shared-abort.ts';
import type { Lifecycle } from '../../../pipelines/lifecycle/lifecycle.ts';
import {
  hasEnded,
  type OwnFacts,
  ownFacts,
  PROCESSES_PATH,
  type ProcessFacts,
  parseFacts,
} from '../health/process-facts.ts';
import { ELECTIONS_PATH, GeneratorElections } from './generator-elections.ts';
import { ProcessCalls, type Respond } from './process-calls.ts';
import type { Sealer } from './sealing.ts';

/** How often a process checks whether others on its machine have ended. */
const LOOK_MS = 500;
/** How long the generators may take to stop when the process leaves. */
const LEAVE_WITHIN_MS = 5000;

/** What a process shares with the others, once its pipelines are made. */
export interface SharedWork {
  readonly pipelines: Pick<Lifecycle, 'lend' | 'withdraw'>;
  /** Shared znodes, and functions that are called with their data, now and after each change. */
  readonly followed: Readonly<Record<string, (data: Uint8Array | null) => void>>;
  readonly standbySince: (generator: string) => number;
  /** Called if a generator cannot be made here. */
  readonly onFailure: (generator: string, error: unknown) => void;
}

interface MembershipOptions {
  /** Used only for this membership, and closed with it. */
  readonly client: ObservableClient;
  readonly name: string;
  readonly id: string;
  readonly sealer: Sealer;
  readonly respond: Respond;
  /** Aborted when the process leaves. */
  readonly closing: AbortSignal;
  readonly warn: (text: string) => void;
  /** Called when another process has left, or has died. */
  readonly onGone: (facts: ProcessFacts) => void;
}

export class Membership {
  readonly client: ObservableClient;
  readonly name: string;
  /** Aborted when the session is lost, the znode is deleted, or the process leaves. */
  readonly ended: AbortSignal;
  readonly calls: ProcessCalls;
  readonly #removed = sharedAbort();
  readonly #facts: OwnFacts;
  readonly #warnOf: (text: string) => void;
  readonly #onGone: (facts: ProcessFacts) => void;
  readonly #listed: ChildrenCache;
  /** Paths of processes whose znodes are being removed. */
  readonly #clearing = new Set<string>();
  #elections: GeneratorElections | null = null;
  #stopping: Promise<unknown> | null = null;
  readonly #writes = new SerialQueue();

  constructor({ client, name, id, sealer, respond, closing, warn, onGone }: MembershipOptions) {
    this.client = client;
    this.name = name;
    this.#facts = ownFacts(id, sealer.publicKey);
    this.#warnOf = warn;
    this.#onGone = onGone;
    this.ended = sharedSignal(closing, sessionEnd(client), this.#removed.signal);
    this.calls = new ProcessCalls({
      client,
      sealer,
      callee: { id, respond },
      ended: this.ended,
      warn: (error) => this.#warn(error),
    });
    this.#listed = new ChildrenCache(client, PROCESSES_PATH);
  }

  /** All processes, sorted by name. */
  get processes(): readonly ProcessFacts[] {
    return [...this.#listed.current]
      .flatMap(([name, { data }]) => parseFacts(name, data) ?? [])
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  share({ pipelines, followed, standbySince, onFailure }: SharedWork): void {
    const { client, name } = this;
    const elections = new GeneratorElections({ client, name, pipelines, standbySince, onFailure });
    this.#elections = elections;
    let knowsAll = false;
    this.#listed.events$.subscribe({
      next: (event) => {
        // With an incomplete list, this process would take every generator.
        knowsAll ||= event.type === 'initialized';
        if (knowsAll) elections.consider(this.processes.filter(({ isOutdated }) => !isOutdated));
        const gone = event.type === 'removed' ? parseFacts(baseName(event.znode.path), event.znode.data) : null;
        if (gone?.name === name) this.#removed.abort(new Error('its znode was removed'));
        // After an outage, the znode of a lost session may expire when its process has already joined again.
        else if (gone !== null && !this.processes.some(({ id }) => id === gone.id)) this.#onGone(gone);
      },
      error: (error: unknown) => this.#warn(error),
    });
    this.#listed.start().catch(() => {}); // the subscriber gets the error
    const looks = setInterval(() => this.#removeTraces(), LOOK_MS).unref();
    this.ended.addEventListener('abort', () => clearInterval(looks), { once: true });
    for (const [path, act] of Object.entries(followed)) this.#follow(path, ({ data }) => act(data));
    this.calls.serve();
  }

  /** Publishes the generators that this process can run, and its pipelines. */
  tell(generators: readonly string[], pipelines: readonly string[]): void {
    const path = `${PROCESSES_PATH}/${this.name}`;
    const data = JSON.stringify({ ...this.#facts, generators, pipelines });
    void this.#writes
      .run(() => persist(this.client, () => this.client.setData(path, data)))
      .catch((error: unknown) => this.#warn(error));
  }

  /** Idempotent. A generator may be waiting for a full topic or for the ensemble. It gives up when the session ends. */
  async stopGenerators(): Promise<void> {
    this.#stopping ??= within(LEAVE_WITHIN_MS, this.#elections?.close(), idleTimer);
    await this.#stopping;
  }

  /** Stops the generators first, so that others take them over immediately. */
  async end(): Promise<void> {
    const left = this.#elections?.close();
    await this.stopGenerators();
    await this.#listed.close();
    await this.client.close();
    await left;
  }

  /** Removes the znodes of processes on this machine that have ended. */
  #removeTraces(): void {
    for (const [name, { path, data, stat }] of this.#listed.current) {
      const facts = name === this.name ? null : parseFacts(name, data);
      if (facts === null || this.#clearing.has(path) || !hasEnded(facts)) continue;
      this.#clearing.add(path);
      removeTraces(this.client, path, facts, stat.ephemeralOwner)
        .catch((error: unknown) => this.#warn(error))
        .finally(() => this.#clearing.delete(path));
    }
  }

  #follow(path: string, act: (state: { readonly data: Uint8Array | null }) => void): void {
    const subscription = this.client.watch$(path).subscribe({ next: act, error: (error) => this.#warn(error) });
    this.ended.addEventListener('abort', () => subscription.unsubscribe(), { once: true });
  }

  /** Errors after the end of the session are expected. */
  #warn(error: unknown): void {
    if (!this.ended.aborted) this.#warnOf(`sharing with other processes: ${String(error)}`);
  }
}

/** Aborted when the session of the client is lost, or closed. */
export function sessionEnd(client: ObservableClient): AbortSignal {
  const ended = sharedAbort();
  const look = (): void => {
    if (client.state === 'lost' || client.state === 'closed') ended.abort(new Error('the session has ended'));
  };
  client.onState(look);
  look();
  return ended.signal;
}

/**
 * Creates the znode of this process under the first name that no other process has.
 * @returns the name
 */
export async function takeName(client: ObservableClient, wanted: string, own: OwnFacts): Promise<string> {
  const data = JSON.stringify({ ...own, generators: [] });
  for (let number = 1; ; number += 1) {
    const name = number === 1 ? wanted : `${wanted}-${number}`;
    const path = `${PROCESSES_PATH}/${name}`;
    try {
      await persist(client, () => client.create(path, data, { mode: 'ephemeral' }));
      return name;
    } catch (error) {
      if (!isOutcome(error, 'NODE_EXISTS')) throw error;
    }
    const found = await persist(client, () => client.getData(path)).catch(() => null); // gone, or not readable
    if (found === null) continue;
    const { ephemeralOwner } = found.stat;
    const { sessionId } = client;
    // After a lost reply, the znode may be our own.
    if (sessionId !== null && formatSessionId(ephemeralOwner) === formatSessionId(sessionId)) return name;
    const facts = parseFacts(name, found.data);
    if (facts === null || !hasEnded(facts)) continue;
    // The znode may belong to the process that this one replaces.
    await removeTraces(client, path, facts, ephemeralOwner);
    number -= 1;
  }
}

/**
 * Removes the ephemeral znodes of a process that has ended, so that others need not wait until its session expires. Any process on the same
 * machine can see immediately that it has ended, including its replacement.
 *
 * Only znodes of its own session are removed, so a new process with the same name loses nothing. If the process is alive after all, it
 * loses its leases and joins the elections again.
 * @param session  the session that owns the process's znode. That znode is removed last, because it reserves the name
 */
async function removeTraces(
  client: Client,
  path: string,
  { generators }: ProcessFacts,
  session: SessionId,
): Promise<void> {
  const elections = await Promise.all(
    generators.map((generator) => childrenOf(client, `${ELECTIONS_PATH}/${generator}`)),
  );
  for (const left of [...elections.flat(), path]) {
    const stat = await persist(client, () => client.exists(left));
    if (stat !== null && formatSessionId(stat.ephemeralOwner) === formatSessionId(session))
      await removeZnode(client, left);
  }
}

async function childrenOf(client: Client, parent: string): Promise<readonly string[]> {
  const found = await unlessAbsent(persist(client, () => client.getChildren(parent)));
  return (found?.children ?? []).map((child) => `${parent}/${child}`);
}
