/** The worker's side of calls/relay/protocol.ts: responds to the requests of processes that lack one of its pipelines. */

import { randomUUID } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { AdminRequests } from '../../../kit/admin/admin-requests.ts';
import type { Log } from '../../../kit/logger.ts';
import { raceAbort, untilAborted } from '../../../kit/race-abort.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { errorOf, type Failure, failureOf } from '../../calls/link/messages.ts';
import { CHUNK_CHARS, type Chunk, type Line, type Params, type RelayedRequest } from '../../calls/relay/protocol.ts';
import { FlowSampler } from '../../services/health/flow-sampler.ts';
import { dashboardRequests } from '../page-server/dashboard.ts';
import { COMMON_REQUESTS } from '../requests/all-requests.ts';
import { isForAllPools, isForOnePipeline } from '../requests/whole-app.ts';

const OWNERS_WITHIN_MS = 1000;

export class RelayServer {
  readonly #host: Runtime;
  /** They cover only this process's pool, so no request goes round in a circle. */
  readonly #requests: AdminRequests<Runtime>;
  readonly #open = new Map<string, Outbox>();

  constructor(host: Runtime, log: Log) {
    const sampler = new FlowSampler(log);
    host.parts.ports.add({ close: async () => sampler.close() });
    this.#host = host;
    this.#requests = new AdminRequests([...COMMON_REQUESTS, dashboardRequests(sampler)]);
  }

  /** See `Respond`. @returns null if the request has ended */
  async respond(name: string, given: unknown, signal: AbortSignal): Promise<Chunk | null> {
    if (name === 'relayMore') return (await this.#open.get(String(given))?.take()) ?? null;
    const { route, params } = propertiesOf(given);
    const outbox = new Outbox(this.#linesOf({ route: String(route), params: propertiesOf(params) }, signal), signal);
    this.#open.set(outbox.id, outbox);
    void untilAborted(signal).then(() => this.#open.delete(outbox.id));
    return await outbox.take();
  }

  /** Never throws. */
  async *#linesOf(request: RelayedRequest, signal: AbortSignal): AsyncGenerator<string> {
    try {
      for await (const line of this.#answer(request, signal)) yield JSON.stringify(line);
    } catch (error) {
      const isLeaving = this.#host.refusesCalls || this.#lacksPipeline(request.params);
      yield JSON.stringify({ type: 'failure', failure: failureOf(error), isLeaving } satisfies Line);
    }
  }

  async *#answer({ route, params }: RelayedRequest, signal: AbortSignal): AsyncGenerator<Line> {
    const host = this.#host;
    const isOperation = route.startsWith('runtime.');
    const isTaken = typeof params.pipeline === 'string' ? isOperation || isForOnePipeline(route) : isForAllPools(route);
    if (!isTaken) throw new RangeError(`a worker does not take ${route.slice(0, 100)} from another process`);
    const isLateChange = host.refusesCalls && this.#requests.accessOf(route) !== 'read';
    if (isLateChange || this.#lacksPipeline(params)) return yield { type: 'refusal' };

    const owners = await this.#otherOwners(params);
    signal.throwIfAborted();
    const answer = this.#requests.answer(route, params, { host, signal });
    let isFirst = true;
    for await (const value of answer.type === 'value' ? [answer.value] : answer.pieces) {
      const line = isOperation ? lineIn(value) : ({ type: 'value', value } as const);
      if (line === null) continue;
      // Not earlier, or it would take a chunk of its own.
      if (isFirst && owners.length > 0) yield { type: 'owners', owners };
      isFirst = false;
      yield line;
    }
    // A feed ends with our pipelines. Its next subscription should go to another worker.
    if (isOperation && answer.type === 'stream' && host.refusesCalls) throw new Error('it stops');
  }

  #lacksPipeline({ pipeline }: Params): boolean {
    return this.#host.workers?.isNeededFor(pipeline) === true;
  }

  /** It only saves the caller a detour, so it may fail. */
  async #otherOwners({ pipeline, key }: Params): Promise<readonly (string | null)[]> {
    if (typeof pipeline !== 'string' || typeof key !== 'string') return [];
    const { keys } = this.#host.pipelines;
    const ownId = this.#host.workers?.ownId ?? null;
    const finding = keys.ownersUnlessOwn(pipeline, key, ownId);
    return await raceAbort(finding, AbortSignal.timeout(OWNERS_WITHIN_MS)).catch(() => []);
  }
}

/** Unpacks what the route of an operation or a feed sends (link/messages.ts). @returns null for a heartbeat */
function lineIn(sent: unknown): Line | null {
  const fields = propertiesOf(sent);
  if (fields.isStarting === true) return { type: 'refusal' };
  if ('failure' in fields) throw errorOf(fields.failure as Failure);
  if ('value' in fields) return { type: 'value', value: fields.value };
  const position = typeof fields.position === 'string' ? fields.position : undefined;
  return 'piece' in fields ? { type: 'value', value: fields.piece, position } : null;
}

/** Cuts lines into chunks. It reads ahead only until it has a full one. */
class Outbox {
  readonly id = randomUUID();
  readonly #signal: AbortSignal;
  #text = '';
  #isComplete = false;
  #onAdded = (): void => {};
  #onTaken = (): void => {};

  constructor(lines: AsyncIterable<string>, signal: AbortSignal) {
    this.#signal = signal;
    // It fails only if the request has ended, or its error is no JSON. The caller then misses the response.
    void Promise.allSettled([this.#fill(lines)]).then(() => {
      this.#isComplete = true;
      this.#onAdded();
    });
  }

  async take(): Promise<Chunk | null> {
    if (this.#text === '' && !this.#isComplete) await new Promise<void>((resolve) => (this.#onAdded = resolve));
    // The end of a single response follows its line, and should travel with it.
    await nextTurn();
    if (this.#signal.aborted) return null;
    const text = this.#text.slice(0, CHUNK_CHARS);
    this.#text = this.#text.slice(CHUNK_CHARS);
    this.#onTaken();
    return { text, next: this.#isComplete && this.#text === '' ? null : this.id };
  }

  async #fill(lines: AsyncIterable<string>): Promise<void> {
    for await (const line of lines) {
      this.#signal.throwIfAborted();
      this.#text += `${line}\n`;
      this.#onAdded();
      while (this.#text.length >= CHUNK_CHARS)
        await raceAbort(new Promise<void>((resolve) => (this.#onTaken = resolve)), this.#signal);
    }
  }
}
