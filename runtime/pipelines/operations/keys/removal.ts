/**
 * The caller's side of `remove` (E446).
 *
 *     earlier events are handled ──▶ a page of ended runs ──▶ their waiting callers get responses ──▶ their owners delete them
 *
 * Unlike a cancel, it stores no decision. So a crash leaves the remaining runs in place.
 */

import { committedKey } from '../../../../core/events/entries/viewed-key.ts';
import { RequestError } from '../../../../core/events/results/reply.ts';
import type { RemovalCutoff, RemovalFate } from '../../../../core/events/scheduling/removal.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import { pageRange } from '../../../../core/events/store/ordered-store.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import type { KeyStates } from '../../base/state/key-states.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { Offsets } from './catch-up.ts';
import { NeededChildren } from './needed-children.ts';

/** The keys of a page must fit into a message between processes. */
const PAGE = { keys: 100, chars: 16_000 };
const LOOKS = { delayMs: 5, maxDelayMs: 500 };
/** How long a page waits for callers and busy keys, and for a partition that has no owner. */
const PATIENCE = { busyMs: 5000, ownerMs: 60_000 };

/** These keys, or those with a prefix and one of some statuses. */
export type RunsToRemove =
  { readonly keys: readonly string[] } | { readonly prefix: string; readonly statuses: readonly string[] };

export interface RemovalPage {
  /** The pipeline's stored name. */
  readonly pipeline: string;
  readonly keys: readonly string[];
}

/** All processes that run the pipeline, including this one. */
export interface RunOwners {
  /** The keys for whose ends a caller still waits. */
  awaitedAmong(page: RemovalPage): Promise<readonly string[]>;
  /** Returns each process's fates, in the order of the keys. `problem` names the processes that have given none. */
  remove(page: RemovalPage, cutoff: RemovalCutoff): Promise<{ fates: (readonly RemovalFate[])[]; problem: string }>;
}

export interface RemovalOptions {
  readonly owners: RunOwners;
  readonly catchUp: (pipeline: string) => Promise<Offsets>;
  /** Returns those keys of a page that pass a further filter. */
  readonly narrow?: ((keys: readonly string[]) => Promise<readonly string[]>) | undefined;
  /** Aborted when a remote caller has gone. */
  readonly signal?: AbortSignal | undefined;
}

/** One call. It continues through reloads and rebalances. */
export class Removal {
  readonly #running: RunningPipelines;
  readonly #pipeline: string;
  readonly #states: KeyStates;
  readonly #options: RemovalOptions;
  readonly #needed: NeededChildren;
  #count = 0;

  constructor(running: RunningPipelines, pipeline: string, states: KeyStates, options: RemovalOptions) {
    this.#running = running;
    this.#pipeline = pipeline;
    this.#states = states;
    this.#options = options;
    this.#needed = new NeededChildren(running);
  }

  /** @returns how many runs it has deleted */
  async run(which: RunsToRemove): Promise<number> {
    try {
      this.#checkMayContinue();
      const cutoff = await this.#catchUp();
      for (let after: string | null = null; ; await takeTurn(this.#running.services.seams.clock)) {
        const keys: readonly string[] = await this.#states.query((records) => pageAfter(after, which, records));
        if (keys.length === 0) return this.#count;
        await this.#removePage(await this.#select(keys), cutoff);
        after = keys.at(-1) ?? null;
      }
    } catch (error) {
      if (!this.#running.ended.signal.aborted && !this.#states.isClosed) throw error;
      const closed = new RequestError('closed', `pipeline ${this.#pipeline} was closed. ${this.#progress}`);
      throw Object.assign(closed, { code: 'RUNTIME_CLOSED' });
    }
  }

  /** A start, a retry or a cancel that has resolved before the call counts. */
  async #catchUp(): Promise<() => RemovalCutoff> {
    const { requests, seams } = this.#running.services;
    const { catchUp } = this.#options;
    const calledMs = seams.clock.elapsedMs();
    const handling = requests.handlerNameOf(this.#running.configOf(this.#pipeline));
    // Those events may have to pass operators first.
    if (handling !== this.#pipeline) await catchUp(this.#pipeline);
    const ends = await catchUp(handling);
    await this.#running.byName.get(handling)?.stages.sink?.sink.runs?.decisions.untilSwept();
    this.#warnOfOpenSelection(handling);
    const caughtUpMs = seams.clock.elapsedMs();
    return () => {
      const nowMs = seams.clock.elapsedMs();
      return { ends, calledAgoMs: nowMs - calledMs, caughtUpAgoMs: nowMs - caughtUpMs };
    };
  }

  /** The keys that have an ended run which no parent needs. */
  async #select(keys: readonly string[]): Promise<readonly string[]> {
    const matching = (await this.#options.narrow?.(keys)) ?? keys;
    const expiry = this.#states.view?.runs?.expiry;
    const endedIn = (records: KeyStore) =>
      matching
        .map((key) => committedKey(records, key))
        .filter((run) => expiry?.endedAtMsOf(run) !== undefined)
        .map((run) => ({ key: run.key, parent: expiry?.originOf(run).parent }));
    const ended = await this.#states.query(endedIn, 'local');
    const areNeeded = await Promise.all(ended.map(({ key, parent }) => this.#needed.has(key, parent)));
    return ended.filter((_, at) => !areNeeded[at]).map(({ key }) => key);
  }

  async #removePage(keys: readonly string[], cutoff: () => RemovalCutoff): Promise<void> {
    if (keys.length === 0) return;
    const { clock } = this.#running.services.seams;
    await this.#untilCallersKnow(keys);
    const beganMs = clock.elapsedMs();
    let left = keys;
    let problem = '';
    for (let looks = 1; ; looks += 1) {
      this.#checkMayContinue();
      const waitedMs = clock.elapsedMs() - beganMs;
      const replies = await this.#options.owners.remove({ pipeline: this.#states.storedName, keys: left }, cutoff());
      const fates = left.map((_, at) => ownersFate(replies.fates, at));
      // A process whose reply was late may have deleted them all the same.
      this.#count += fates.filter((fate) => fate === 'removed' || (fate === 'gone' && problem !== '')).length;
      problem = replies.problem || problem;
      const givesUp = waitedMs >= PATIENCE.busyMs;
      if (givesUp) this.#warnOfBusy(left.filter((_, at) => fates[at] === 'busy'));
      left = left.filter((_, at) => fates[at] === 'elsewhere' || (fates[at] === 'busy' && !givesUp));
      if (left.length === 0) return;
      if (waitedMs >= PATIENCE.ownerMs) throw this.#noOwnerError(problem);
      await this.#pause(looks);
    }
  }

  /** These runs have ended, so their callers are about to get their responses. */
  async #untilCallersKnow(keys: readonly string[]): Promise<void> {
    const { clock } = this.#running.services.seams;
    const endMs = clock.elapsedMs() + PATIENCE.busyMs;
    let awaited = keys;
    for (let looks = 1; clock.elapsedMs() < endMs; looks += 1) {
      awaited = await this.#options.owners.awaitedAmong({ pipeline: this.#states.storedName, keys: awaited });
      // A key may have started again, and its callers then wait for the new run.
      if (awaited.length > 0) awaited = await this.#select([...new Set(awaited)]);
      if (awaited.length === 0) return;
      await this.#pause(looks);
    }
  }

  #checkMayContinue(): void {
    this.#options.signal?.throwIfAborted();
    this.#running.ended.signal.throwIfAborted();
    this.#running.lock.checkNotHeld();
  }

  #pause(looks: number): Promise<void> {
    return this.#running.services.seams.clock.wait(backoffMs(LOOKS, looks), this.#running.ended.signal);
  }

  /** In a paused pipeline, the cancel of a selection resolves before its runs have ended. */
  #warnOfOpenSelection(handling: string): void {
    const sink = this.#running.byName.get(handling)?.stages.sink?.sink;
    if (!sink?.runs?.decisions.isOpen) return;
    const which = 'the runs that the cancel or retry of a selection has yet to reach';
    const fix = sink.isPaused ? 'resume the pipeline, and call it again' : 'call it again later';
    this.#running.services.seams.log.warn(`[${this.#pipeline}] remove spares ${which}: ${fix}`);
  }

  #warnOfBusy([key]: readonly string[]): void {
    if (key === undefined) return;
    const which = `runs whose keys have unfinished events, such as ${JSON.stringify(key)}`;
    this.#running.services.seams.log.warn(`[${this.#pipeline}] remove has spared ${which}`);
  }

  #noOwnerError(problem: string): Error {
    const cause = problem || 'their partitions have no owner, or their commits are refused';
    const message = `no process deletes some runs of ${this.#pipeline}: ${cause}. ${this.#progress}`;
    return Object.assign(new Error(message), { code: 'REFUSED' });
  }

  get #progress(): string {
    return `At least ${this.#count} runs are removed: repeat the call for the others`;
  }
}

function ownersFate(byProcess: readonly (readonly RemovalFate[])[], at: number): RemovalFate {
  return byProcess.map((fates) => fates[at]).find((fate) => fate !== undefined && fate !== 'elsewhere') ?? 'elsewhere';
}

function pageAfter(after: string | null, which: RunsToRemove, { labels }: KeyStore): readonly string[] {
  const found =
    'keys' in which
      ? which.keys.filter((key) => after === null || key > after)
      : which.statuses.flatMap((status) =>
          labels.candidates({ status }, pageRange({ prefix: which.prefix, after, limit: PAGE.keys })),
        );
  const page: string[] = [];
  let chars = 0;
  for (const key of [...new Set(found)].sort()) {
    chars += key.length;
    if (page.push(key) === PAGE.keys || chars > PAGE.chars) break;
  }
  return page;
}
