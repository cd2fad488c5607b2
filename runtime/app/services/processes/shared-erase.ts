/**
 * An erase in all processes (E360). The process that was called leads it, under a lock, in four calls to each:
 *
 *     forget   closes its gates, and commits the tombstones of its partitions
 *     sweep    does so again, for events that the others have forwarded to it meanwhile
 *     finish   drops unread events, opens the gates, purges its stores, and names the partitions that it has had all along
 *     eraseRows  makes its SQL tables follow, now that the leader has hidden the keys' records
 *
 * Nobody finishes before all have forgotten. Otherwise a task in one process could bring a key back in another, and a store would be
 * purged before it has all tombstones. If a partition or a process came or went meanwhile, the round is repeated. At the end, the web
 * processes that have SQL tables get `eraseRows` too.
 */

import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import {
  batchesOfKeys,
  checkKeys,
  type EraseOptions,
  type EraseResult,
  joinResults,
  type KeysToErase,
  type NotErased,
  type PartitionShare,
  uncoveredIn,
} from '../../../../core/events/erase/erase-plan.ts';
import { InterProcessMutex } from '../../../client/recipes/inter-process-mutex.ts';
import { unlessAbsent } from '../../../client/requests/unless-absent.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import { raceAbort, untilAborted } from '../../../kit/race-abort.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { PipelinesHost } from '../health/pipelines-host.ts';
import { type ProcessFacts, TABLE_HOLDERS_PATH } from '../health/process-facts.ts';
import { MESSAGE_BYTES_MAX, type ProcessCalls, problemsIn, type Reply, valuesIn } from './process-calls.ts';

const LOCK_PATH = '/threadkeeper/erasing';
/** How long rounds are repeated while partitions move. */
const REPEAT_FOR_MS = 120_000;
const REPEAT_AFTER_MS = 1000;
/** A round holds up the keys' partitions in all processes, so one that hangs must not make it last. */
const ROUND_MS_MAX = 600_000;
const SLOW_MS = 10_000;

interface Request {
  readonly keys: KeysToErase;
  readonly options: EraseOptions;
}

interface Round extends Request {
  readonly id: string;
  readonly isLeader: boolean;
}

/** Null: the process is stopping, or has not finished yet. */
type Part = { readonly result: EraseResult; readonly shares: readonly PartitionShare[] } | null;

interface EraseParts {
  readonly calls: () => ProcessCalls;
  /** The topics of the app's other pipelines. */
  readonly topicsBeside: (pipelines: readonly string[]) => Promise<readonly string[]>;
  readonly log: Log;
}

/** For an erase or a reprocess. Two leaders could each wait for a process that the other holds. */
export function asOnlyLeader<Result>({ client }: ProcessCalls, lead: () => Promise<Result>): Promise<Result> {
  return new InterProcessMutex(client, LOCK_PATH).run(lead);
}

export class SharedErase {
  readonly responses = {
    forget: (round: Round, signal: AbortSignal) => this.#forget(round, signal),
    sweep: (round: Pick<Round, 'id'>) => this.#resume(round),
    eraseRows: () => this.#host.pipelines.maintenance.eraseFromTables().then(() => null),
    finish: (round: Pick<Round, 'id'>) => this.#resume(round),
  };
  readonly #host: PipelinesHost;
  readonly #parts: EraseParts;
  readonly #unfinished = new Map<string, () => Promise<Part>>();

  constructor(host: PipelinesHost, parts: EraseParts) {
    this.#host = host;
    this.#parts = parts;
  }

  /** @throws as `Pipelines.erase`; Error that names the processes or partitions that are not done */
  async run(keys: KeysToErase, options: EraseOptions): Promise<EraseResult> {
    // It checks the arguments, and counts the keys before any process removes them.
    const preview = await this.#host.pipelines.maintenance.erase(
      keys,
      { ...options, dryRun: true },
      { isLeader: true },
    );
    if (options.dryRun === true) return preview;
    const { keys: listed, prefix } = checkKeys(keys);
    const batches = prefix === undefined ? [...batchesOfKeys(listed, 0.75 * MESSAGE_BYTES_MAX)] : [{ prefix }];
    const calls = this.#parts.calls();
    return await asOnlyLeader(calls, async () => {
      let result = preview;
      for (const batch of batches)
        result = joinResults(await this.#untilCovered(calls, { keys: batch, options }), result);
      return { ...result, ...(preview.found && { found: preview.found }) };
    });
  }

  async #untilCovered(calls: ProcessCalls, request: Request): Promise<EraseResult> {
    const unpurged = new Map<string, string>();
    for (const endMs = monotonicMs() + REPEAT_FOR_MS; ; await pause(REPEAT_AFTER_MS)) {
      const { replies, newcomers } = await this.#round(calls, request);
      const failure = problemsIn(replies.filter(({ type }) => type !== 'gone'));
      if (failure !== '') throw unfinished(failure);
      for (const reply of replies) {
        if (reply.type === 'value' && reply.value !== null) unpurged.delete(reply.process.id);
        else unpurged.set(reply.process.id, reply.process.name);
      }
      const parts = valuesIn(replies).filter((part) => part !== null);
      const open = [
        ...uncoveredIn(parts.flatMap(({ shares }) => shares)),
        ...newcomers.map(({ name }) => `process ${name} has just joined`),
      ];
      if (open.length === 0 && parts.length > 0) {
        const result = parts.map((part) => part.result).reduce(joinResults);
        for (const { id, name } of await this.#eraseInWebProcesses(calls)) unpurged.set(id, name);
        const left = Array.from(unpurged.values(), (name) => ({
          kind: 'process' as const,
          detail: `process ${name} has left during the erase, so its storeDir may keep the keys' bytes: delete that, or erase again once it runs`,
        }));
        const missed = request.options.pipelines === undefined ? await this.#missedBy(result) : [];
        return { ...result, left: [...left, ...result.left, ...missed] };
      }
      if (this.#host.isStopping) throw unfinished('this process is stopping');
      if (monotonicMs() > endMs) throw unfinished(open.join('; '));
    }
  }

  /** Each process expects the other live pools to erase their own keys. But one that is stopping is live, and takes no part. */
  async #missedBy({ pipelines }: EraseResult): Promise<readonly NotErased[]> {
    const topics = await this.#parts.topicsBeside(pipelines);
    const detail = `the pool of topics ${topics.join(', ')} took no part: erase again once it runs`;
    return topics.length === 0 ? [] : [{ kind: 'topics', detail }];
  }

  #round(calls: ProcessCalls, request: Request) {
    const id = randomUUID();
    return inOneRound(async (signal) => {
      const call = (process: ProcessFacts, name: keyof SharedErase['responses'], params: object) =>
        // It comes from `responses` in that process.
        this.#awaited(process, calls.call(process, name, { id, ...params }, signal)) as Promise<Reply<Part>>;
      const asked = await calls.list(signal);
      let replies = await Promise.all(
        asked.map((one) => call(one, 'forget', { ...request, isLeader: calls.isOwn(one) })),
      );
      for (const next of ['sweep', 'finish'] as const) {
        if (signal.aborted) break;
        replies = await Promise.all(replies.map((one) => (one.type === 'value' ? call(one.process, next, {}) : one)));
      }
      if (signal.aborted) throw unfinished(problemsIn(replies));
      const isDone = (one: Reply<Part>): boolean => one.type === 'value' && one.value !== null;
      const followed = await Promise.all(
        replies.map((one) => (isDone(one) ? call(one.process, 'eraseRows', {}) : one)),
      );
      replies = replies.map((one, at) => (followed[at]?.type === 'value' ? one : (followed[at] ?? one)));
      const now = await calls.list(signal);
      return { replies, newcomers: now.filter((one) => !asked.some(({ publicKey }) => publicKey === one.publicKey)) };
    });
  }

  /** See table-holder.ts. @returns the web processes that have left before they were done */
  #eraseInWebProcesses(members: ProcessCalls): Promise<readonly ProcessFacts[]> {
    const calls = members.among(TABLE_HOLDERS_PATH);
    return inOneRound(async (signal) => {
      const holders = (await unlessAbsent(calls.list(signal))) ?? [];
      const replies = await Promise.all(
        holders.map((one) => this.#awaited(one, calls.call(one, 'eraseRows', null, signal))),
      );
      const failure = problemsIn(replies.filter(({ type }) => type !== 'gone'));
      if (failure !== '') throw unfinished(failure);
      return replies.filter((one) => one.type !== 'value' || one.value !== true).map(({ process }) => process);
    });
  }

  #awaited<Value>({ name }: ProcessFacts, reply: Promise<Value>): Promise<Value> {
    const slow = setTimeout(() => this.#parts.log('warn', `an erase waits for process ${name}`), SLOW_MS);
    return reply.finally(() => clearTimeout(slow));
  }

  /** Lets this process's erase continue until it waits for the others again, or ends. */
  async #resume({ id }: Pick<Round, 'id'>): Promise<Part> {
    return (await this.#unfinished.get(id)?.()) ?? null;
  }

  /** Resolves halfway through this process's erase, which then waits for `sweep`. */
  async #forget({ id, keys, options, isLeader }: Round, signal: AbortSignal): Promise<null> {
    const { pipelines } = this.#host;
    let [forgotten, resuming] = [new AbortController(), new AbortController()];
    let shares: readonly PartitionShare[] = [];
    // During a deploy, the processes may have different pipelines.
    const known = {
      pipelines: options.pipelines?.filter((name) => pipelines.config.pipelines.some((one) => one.name === name)),
      topics: options.topics?.filter((name) => pipelines.hasTopic(name)),
    };
    const untilAllForgot = (): Promise<void> => {
      forgotten.abort();
      return raceAbort(untilAborted(resuming.signal), signal);
    };
    const part = pipelines.maintenance
      .erase(keys, known, { isLeader, signal, untilAllForgot, onCovered: (covered) => (shares = covered) })
      .then(
        (result): Part => ({ result, shares }),
        (error: unknown) => (this.#host.isStopping && !isLeader ? null : Promise.reject(error)),
      );
    this.#unfinished.set(id, () => {
      resuming.abort();
      [forgotten, resuming] = [new AbortController(), new AbortController()];
      return Promise.race([untilAborted(forgotten.signal).then(() => null), part]);
    });
    void untilAborted(signal).then(() => this.#unfinished.delete(id));
    await Promise.race([untilAborted(forgotten.signal), part]);
    return null;
  }
}

/** Its calls end with it. */
function inOneRound<Result>(act: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
  return withAnySignal([], async (signal, end) => {
    const timer = setTimeout(() => end(unfinished('the ensemble does not respond')), ROUND_MS_MAX);
    try {
      return await act(signal);
    } finally {
      clearTimeout(timer);
      end(new Error('the erase has ended'));
    }
  });
}

function unfinished(cause: string): Error {
  return Object.assign(new Error(`the erase is not finished, so repeat it: ${cause}`), { code: 'ERASE_UNFINISHED' });
}
