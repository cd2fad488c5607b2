/**
 * Passes the calls for a pipeline that this process lacks to a process that runs it (E361). The caller joins no group and loads no keys.
 *
 *     the worker refuses, as in its stop       the next worker gets the call
 *     it leaves during the call                the same, if a repeat is harmless. Otherwise the outcome is unknown
 *     no worker is left                        the error has `workers`, and a handle then reads the stored topics
 */

import type { Observable } from 'rxjs';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { recordJsonOf } from '../../../../core/events/envelope/record-json.ts';
import { RequestError, type RequestOptions } from '../../../../core/events/results/reply.ts';
import { noSuchPipeline, noWorkerResponds } from '../../../../core/events/results/unknown-pipeline.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { splitTableName, tableNameOf } from '../../../../core/kit/table-names.ts';
import type { ObservableClient } from '../../../client/index.ts';
import { unlessAbsent } from '../../../client/requests/unless-absent.ts';
import { EventZnodes, type ZnodesWithChildren } from '../../../events/shared/event-znodes.ts';
import { seamsWith } from '../../../events/shared/seams.ts';
import type { Log } from '../../../kit/logger.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { sharedAbort, withAnySignal } from '../../../kit/shared-abort.ts';
import type { FeedBatch } from '../../../kit/shared-feeds.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import { readCatalog } from '../../services/catalog/catalog-znodes.ts';
import type { ProcessFacts } from '../../services/health/process-facts.ts';
import { sessionEnd } from '../../services/processes/membership.ts';
import { ProcessCalls } from '../../services/processes/process-calls.ts';
import { Sealer } from '../../services/processes/sealing.ts';
import { errorOf, withPosition } from '../link/messages.ts';
import type { Feed, RelayedCall, Workers } from '../operations/operation.ts';
import { exchange } from './exchange.ts';
import type { RelayedRequest } from './protocol.ts';
import { relayedFeed } from './relayed-feed.ts';
import { type Worker, WorkerList } from './worker-list.ts';

/** How long a call waits for the ensemble to list the workers, and how long the web page waits for another pool. */
const WITHIN_MS = { list: 30_000, pool: 8000 };
/** A worker that has refused a route is not asked again for this long. */
const SPARE_MS = 2000;
/** Each open call is a znode, and a worker must be able to list its own. */
const OPEN_MAX = 10_000;

interface LiveWorkersOptions {
  readonly client: () => ObservableClient;
  readonly znodes: () => ZnodesWithChildren;
  /** Undefined unless this process is a worker too. */
  readonly ownId: () => string | undefined;
  readonly pipelines: () => Pipelines | null;
  readonly log: Log;
}

export class LiveWorkers implements Workers {
  readonly #options: LiveWorkersOptions;
  readonly #closing = sharedAbort();
  readonly #list = new WorkerList(() => this.#within(WITHIN_MS.list, (signal) => this.#readList(signal)));
  /** By pipeline: the ids of its partitions' owners, as a worker has last told them. Any other worker would have to ask the owner. */
  readonly #owners = new Map<string, readonly (string | null)[]>();
  /** See `spareKey`. */
  readonly #spared = new Set<string>();
  #session: ProcessCalls | null = null;
  #open = 0;

  constructor(options: LiveWorkersOptions) {
    this.#options = options;
  }

  get ownId(): string | undefined {
    return this.#options.ownId();
  }

  async close(): Promise<void> {
    const error = new RequestError('closed', 'this process has stopped before the worker responded');
    this.#closing.abort(Object.assign(error, { code: 'RUNTIME_CLOSED' }));
  }

  isNeededFor(pipeline: unknown): boolean {
    const own = this.#options.pipelines()?.config.pipelines;
    if (typeof pipeline !== 'string' || own === undefined) return false;
    const [wanted] = splitTableName(pipeline);
    return !own.some(({ name, formerNames }) => name === wanted || formerNames.includes(wanted));
  }

  pipelines(): Promise<readonly string[]> {
    return this.#list.pipelines();
  }

  async ask<Result>(call: RelayedCall, here: () => Result | Promise<Result>): Promise<Result> {
    // The worker runs what `here` would.
    for await (const value of this.pieces(call, () => [here()])) return value as Result;
    throw new Error(`the worker has sent no response to ${call.route}`);
  }

  /** Like `ask`, for a request that names its pipeline. */
  request(topic: string, event: EventInit, options: RequestOptions, here: () => Promise<unknown>): Promise<unknown> {
    const { pipeline, timeoutMs, onDuplicate, signal } = options;
    const params = { topic, event, record: recordJsonOf(event), pipeline, timeoutMs, onDuplicate };
    const effect = onDuplicate === 'reply' && event.id !== undefined ? 'repeatable' : 'once';
    return this.ask({ route: 'runtime.request', params, effect, signal }, here);
  }

  follow<Input, Item>(route: string, feed: Feed<Input, Item>, params: Input): Observable<FeedBatch<Item>> {
    const pipeline = String(propertiesOf(params).pipeline);
    const unknown = (): never => {
      throw noSuchPipeline(pipeline, 'no process of this app has it');
    };
    const open = (from: Input, signal: AbortSignal) => {
      // An app subscribes again after this error.
      if (!this.isNeededFor(pipeline)) throw new Error(`a reload has brought pipeline ${pipeline} to this process`);
      return this.pieces({ route, params: propertiesOf(from), effect: 'none', signal }, unknown);
    };
    return relayedFeed({ feed, params, open, closing: this.#closing.signal, log: this.#options.log });
  }

  /** @param here  responds instead if the app has no such pipeline, usually with an error */
  async *pieces(call: RelayedCall, here: () => AsyncIterable<unknown> | Iterable<unknown>): AsyncGenerator<unknown> {
    const [pipeline] = splitTableName(String(call.params.pipeline));
    let doubt: Error | null = null;
    // A change must not go to a worker that has left already: we could not tell whether it has arrived.
    for (let isCurrent = call.effect !== 'none'; ; isCurrent = true) {
      const finding = this.#list.poolOf(pipeline, isCurrent ? 'current' : 'recent');
      const { workers, isInCatalog } = await withAnySignal([call.signal], (until) => raceAbort(finding, until));
      const worker = this.#choose(workers, call);
      if (worker === undefined && !isCurrent) continue;
      if (worker === undefined) {
        if (doubt !== null) throw doubt;
        if (workers.length === 0 && !isInCatalog) return yield* here();
        throw noWorkerResponds(pipeline, workers.length === 0 ? 'none' : 'stopping');
      }
      const end = yield* this.#askOne(worker, call);
      if (end === 'done') return;
      if (end === 'refused') continue;
      if (call.effect === 'once') throw end;
      if (call.effect === 'repeatable') doubt = end;
    }
  }

  /** The values from one worker of each other pool. A pool that fails or is slow is left out, so that the web page shows the rest. */
  async askPools(request: RelayedRequest, signal: AbortSignal): Promise<readonly unknown[]> {
    if (this.#options.client().state !== 'connected') return [];
    const values: unknown[] = [];
    const asking = this.#within(WITHIN_MS.pool, async (late) => {
      const finding = this.#list.covering((name) => this.isNeededFor(name));
      const ask = async (process: ProcessFacts): Promise<void> => {
        for await (const line of exchange(this.#calls, process, request, [signal, late]))
          if (line.type === 'value') values.push(line.value);
      };
      await Promise.allSettled((await raceAbort(finding, late)).map(ask));
    });
    await asking.catch(() => {}); // The status says if the ensemble is unreachable.
    return values;
  }

  #choose(workers: readonly Worker[], { route, params: { pipeline, key } }: RelayedCall): Worker | undefined {
    const able = workers.filter(({ process }) => !this.#spared.has(spareKey(process, route)));
    const owners = this.#owners.get(String(pipeline));
    const owner = typeof key === 'string' ? owners?.[partitionOfKey(key, owners.length)] : undefined;
    return able.find(({ process }) => process.id === owner) ?? able[0];
  }

  /** @returns an error if the worker has left before its first value */
  async *#askOne(
    { process, pipeline }: Worker,
    call: RelayedCall,
  ): AsyncGenerator<unknown, 'done' | 'refused' | Error> {
    if (this.#open >= OPEN_MAX) throw unreachable(`${OPEN_MAX} calls of this process already wait for workers`);
    const [, table] = splitTableName(String(call.params.pipeline));
    const request = { route: call.route, params: { ...call.params, pipeline: tableNameOf(pipeline, table) } };
    let hasBegun = false;
    this.#open += 1;
    try {
      for await (const line of exchange(this.#calls, process, request, [call.signal, this.#closing.signal])) {
        if (line.type === 'owners') this.#owners.set(String(call.params.pipeline), line.owners);
        else if (line.type === 'value') {
          hasBegun = true;
          yield withPosition(line.value, line);
        } else {
          if (line.type === 'failure' && !line.isLeaving) throw errorOf(line.failure);
          if (line.type !== 'lost') this.#spare(spareKey(process, call.route));
          if (line.type === 'refusal') return 'refused';
          const error = lost(process, line.type === 'failure' ? line.failure.message : 'its session or ours has ended');
          if (hasBegun) throw error;
          return error;
        }
      }
      return 'done';
    } finally {
      this.#open -= 1;
    }
  }

  #spare(key: string): void {
    if (this.#spared.has(key)) return;
    this.#spared.add(key);
    setTimeout(() => this.#spared.delete(key), SPARE_MS).unref();
  }

  /** A web process is no member, so calls use the runtime's own session. */
  get #calls(): ProcessCalls {
    this.#closing.signal.throwIfAborted();
    const client = this.#options.client();
    if (this.#session?.client === client) return this.#session;
    const ended = sessionEnd(client);
    const warn = (error: unknown): void => {
      if (!ended.aborted) this.#options.log('warn', `cannot end a call to a worker: ${messageOf(error)}`);
    };
    this.#session = new ProcessCalls({ client, sealer: new Sealer(), ended, warn });
    return this.#session;
  }

  async #readList(signal: AbortSignal) {
    const { znodes, ownId, log } = this.#options;
    for (;;) {
      const calls = this.#calls;
      try {
        const all = (await unlessAbsent(calls.list(signal))) ?? [];
        const { entries } = await raceAbort(readCatalog(new EventZnodes(znodes(), seamsWith(log), signal)), signal);
        return { processes: all.filter(({ id }) => id !== ownId()), entries };
      } catch (error) {
        signal.throwIfAborted();
        if (calls.client.state !== 'lost') throw error;
      }
    }
  }

  #within<Result>(ms: number, act: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    return withAnySignal([this.#closing.signal], (signal, abort) => {
      const timer = setTimeout(() => abort(unreachable('cannot find a worker: the ensemble does not respond')), ms);
      return act(signal).finally(() => clearTimeout(timer));
    });
  }
}

/** A worker that stops refuses waits and changes, and still responds to other reads. */
function spareKey({ id }: ProcessFacts, route: string): string {
  return `${id} ${route}`;
}

/** These two have the codes of `RuntimeConnectionError`. That class would mean that this process's own runtime has gone. */
function unreachable(message: string): Error {
  return Object.assign(new Error(message), { code: 'UNREACHABLE', applied: 'no' });
}

function lost({ name }: ProcessFacts, cause: string): Error {
  const message = `process ${name} has left during the call, which may have taken effect: ${cause}`;
  return Object.assign(new Error(message), { code: 'CONNECTION_LOST', applied: 'unknown' });
}
