/**
 * The owner's transport: its calls are calls of its runtime. Publishes and requests run in the caller's context, so a hook such as
 * `publishing` sees the caller's trace.
 *
 * It waits for no other process. A call that the runtime cannot serve, or leaves open in its stop, goes to the guests' transport.
 * Each call lasts at least until the next turn of the event loop, so that a caller that polls cannot block it.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { withRecordJson } from '../../../../core/events/envelope/record-json.ts';
import { withTextData } from '../../../../core/events/envelope/text-data.ts';
import { stringifyData } from '../../../../core/kit/deep-data.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { JSON_LEVELS_MAX } from '../../../../core/kit/json-text.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { TransientSet } from '../../../../core/kit/transient-map.ts';
import { readParams } from '../../../kit/admin/admin-requests.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import { inEmptyContext } from '../../../kit/empty-context.ts';
import { raceAbort, until } from '../../../kit/race-abort.ts';
import { sharedAbort, withAnySignal } from '../../../kit/shared-abort.ts';
import { LAST_CALLS_MS, parseParams } from '../../api/http/api-server.ts';
import { REQUEST_PARAMS } from '../../api/requests/remote-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { RuntimeConnectionError } from '../../calls/link/http-link.ts';
import { errorOf, failureOf } from '../../calls/link/messages.ts';
import { eventsIn } from '../../calls/operations/param-fields.ts';
import { type Stored, storedUntil } from '../../calls/operations/publish-queue.ts';
import {
  OPERATIONS,
  type OperationName,
  type ParamsOf,
  type PerformArgs,
  type ResultOf,
} from '../../calls/operations/table.ts';
import type { PublishCall, RequestLimits, RequestParams, Transport } from '../../calls/operations/transport.ts';
import type { HttpTransport } from '../../calls/remote/http-transport.ts';

const REPEATED = { isRepeated: true };

interface SentPublish {
  readonly topic: string;
  readonly call: PublishCall;
  readonly sentMs: number;
}

export class OwnTransport implements Transport {
  readonly #runtime: Runtime;
  readonly #http: HttpTransport;
  readonly #closed = sharedAbort();
  /** For each open call, the function that rejects it. A signal for each would cost more than the call. */
  readonly #open = new TransientSet<(error: unknown) => void>();
  #turn: Promise<void> | null = null;

  constructor(runtime: Runtime, http: HttpTransport) {
    this.#runtime = runtime;
    this.#http = http;
    runtime.parts.ports.add(this);
    runtime.onDeleted((cause) => this.#cutOff(messageOf(cause)));
  }

  async perform<Name extends OperationName>(...args: PerformArgs<Name>): Promise<ResultOf<Name>> {
    const [name, given, signal, onStored] = args;
    const { params: shape, run, access, inStop, returnsCopy } = OPERATIONS[name];
    const copy = copyOf(given);
    await this.#nextTurn();
    if (!this.#runsPipelines) return await this.#http.perform(name, copy, signal, onStored);
    signal?.throwIfAborted();
    // The operation's own fields have read them.
    const params = readParams(shape, copy) as ParamsOf<Name>;
    try {
      const running = inEmptyContext(() => run(params, this.#runtime, signal ?? this.#closed.signal, onStored));
      const result = await this.#track(Promise.resolve(running), signal);
      return returnsCopy === true || result === undefined ? result : JSON.parse(JSON.stringify(result));
    } catch (error) {
      signal?.throwIfAborted();
      const isInterrupted = inStop === 'repeats' && (this.#runtime.refusesCalls || isLeftOpen(error));
      const isLostRead = access === 'read' && isCutOff(error);
      if (isInterrupted || isLostRead) return await this.#http.perform(name, copy, signal, onStored, REPEATED);
      throw copyOfError(error);
    }
  }

  async request(given: RequestParams, limits: RequestLimits): Promise<unknown> {
    const { signal, after } = limits;
    // The runtime's timeout would not cover that wait.
    if (after !== null) return await this.#http.request(given, limits);
    const copy = copyOf(given);
    await this.#nextTurn();
    if (!this.#runsPipelines) return await this.#http.request(copy, limits);
    const { topic, event, record, ...options } = readParams(REQUEST_PARAMS, { ...copy });
    const ask = (until?: AbortSignal) =>
      this.#runtime.request(topic, withRecordJson(event, record), { ...options, signal: until });
    try {
      // Many calls may share the caller's signal, and Node.js warns if each adds a listener.
      return await this.#track(signal === undefined ? ask() : withAnySignal([signal], ask));
    } catch (error) {
      signal?.throwIfAborted();
      if (isLeftOpen(error)) return await this.#http.request(copy, limits, REPEATED);
      throw copyOfError(error);
    }
  }

  publish(topic: string, calls: readonly PublishCall[]): Promise<unknown> | null {
    // The event log keeps single events in order. A list may be checked and stored in several steps.
    const keepsOrder = this.#runtime.isInEventLog(topic) && calls.every(({ count }) => count === 1);
    if (!keepsOrder || this.#runtime.refusesCalls) return this.#publishAlone(topic, calls);
    for (const call of calls) void call.context.runInAsyncScope(this.#store, this, topic, call);
    return null;
  }

  /** The runtime calls it once its pipelines have stopped. */
  async close(): Promise<void> {
    const endMs = monotonicMs() + LAST_CALLS_MS;
    await until(() => this.#open.size === 0, { everyMs: 1, endMs });
    this.#cutOff('the runtime stopped during the call');
  }

  get #runsPipelines(): boolean {
    return !this.#runtime.refusesCalls && !this.#runtime.parts.role.awaitsWorker;
  }

  async #publishAlone(topic: string, calls: readonly PublishCall[]): Promise<unknown> {
    // A topic in memory delivers at once, so an earlier call such as `pause` must come first.
    await this.#nextTurn();
    if (this.#runtime.refusesCalls) return await this.#http.publish(topic, calls);
    return await Promise.all(calls.map((call) => call.context.runInAsyncScope(this.#store, this, topic, call)));
  }

  /** Settles the call, and never rejects. */
  async #store(topic: string, call: PublishCall): Promise<void> {
    const sentMs = wallMs();
    const turn = this.#sharedTurn();
    try {
      const stored = await this.#track(this.#runtime.store(topic, eventsOf(call)));
      await turn;
      call.resolve(stored && storedUntil(this.#backedUp(stored.response, { topic, call, sentMs })));
    } catch (error) {
      if (isCutOff(error)) return await this.#http.publish(topic, [call], sentMs);
      await turn;
      call.reject(copyOfError(error));
    }
  }

  /** If the stop ends the wait, the next owner finds the events stored, and responds once its backup has them. */
  async #backedUp(response: Promise<void>, { topic, call, sentMs }: SentPublish): Promise<void> {
    try {
      await this.#track(response);
    } catch (error) {
      if (!isCutOff(error)) throw error;
      const again = await new Promise<Stored>((resolve, reject) => {
        void this.#http.publish(topic, [{ ...call, resolve, reject }], sentMs);
      });
      await again?.response;
    }
  }

  #sharedTurn(): Promise<void> {
    this.#turn ??= this.#nextTurn().then(() => {
      this.#turn = null;
    });
    return this.#turn;
  }

  /** A stop waits for pending calls, so they count during this wait too. */
  async #nextTurn(): Promise<void> {
    this.#http.link.pending += 1;
    await nextTurn();
    this.#http.link.pending -= 1;
  }

  /** Counts the work as a pending call. The wait for it ends early with the signal, or when the runtime has stopped. */
  #track<Result>(work: Promise<Result>, signal?: AbortSignal): Promise<Result> {
    if (signal !== undefined) return this.#track(withAnySignal([signal], (until) => raceAbort(work, until)));
    const { link } = this.#http;
    return new Promise((resolve, reject) => {
      const succeed = (result: Result): void => {
        if (this.#open.delete(fail)) link.pending -= 1;
        resolve(result);
      };
      const fail = (error: unknown): void => {
        if (this.#open.delete(fail)) link.pending -= 1;
        reject(error);
      };
      this.#open.add(fail);
      link.pending += 1;
      work.then(succeed, fail);
    });
  }

  #cutOff(why: string): void {
    for (const fail of this.#open) fail(new RuntimeConnectionError('CONNECTION_LOST', why));
    this.#closed.abort(new Error(why));
  }
}

function eventsOf({ json, text, records }: PublishCall): readonly EventInit[] {
  const events = eventsIn(parse(json), records && JSON.parse(records));
  return text === undefined ? events : events.map((event) => withTextData(event, text));
}

function isCutOff(error: unknown): boolean {
  return error instanceof RuntimeConnectionError;
}

function isLeftOpen(error: unknown): boolean {
  return isCutOff(error) || propertiesOf(error).reason === 'closed';
}

/** The error as a guest would get it. The runtime may reject many calls with one object. */
function copyOfError(error: unknown): unknown {
  return isCutOff(error) ? error : errorOf(failureOf(error));
}

function copyOf<Params extends object>(params: Params): Params {
  // The fields of the call check the copy.
  return parse(stringifyData(params)) as Params;
}

/** @throws TypeError for JSON that is nested too deeply, as the HTTP API does. A short text cannot be */
function parse(json: string): unknown {
  return json.length <= JSON_LEVELS_MAX ? JSON.parse(json) : parseParams(`{"value":${json}}`).value;
}
