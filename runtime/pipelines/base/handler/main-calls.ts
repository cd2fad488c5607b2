/**
 * Calls from a handler's thread to the main thread, the same inline and on the pool.
 *
 * A call travels with the thread's next report. So the main thread has all earlier results of that thread when it serves the call,
 * and calls begin in their order. Requests and responses are plain data. An error keeps its message, and whether it is retried.
 */

import { type Failure, failureOf, RefusedError } from '../../../../core/events/results/failure.ts';

export interface MainRequest {
  /** 0: it needs no response. */
  readonly id: number;
  readonly name: string;
  readonly input: unknown;
}

export interface MainResponse {
  readonly type: 'response';
  readonly id: number;
  readonly output?: unknown;
  readonly failure?: Failure;
}

/** Names a call and its types, for both sides: `const READ: MainCall<string, number> = { name: 'read' }`. */
export interface MainCall<Input, Output> {
  readonly name: string;
  /** Only for the compiler: it carries the types, and is never set. */
  readonly types?: (input: Input) => Output;
}

export type CallMain = <Input, Output>(call: MainCall<Input, Output>, input: Input) => Promise<Output>;

/** The handler's side. */
export class MainCaller {
  readonly #report: () => void;
  readonly #waiting = new Map<number, (response: Omit<MainResponse, 'type' | 'id'>) => void>();
  #unsent: MainRequest[] | undefined;
  #lastId = 0;
  #isClosed = false;

  /** @param report  sends a report with `takeUnsent()` */
  constructor(report: () => void) {
    this.#report = report;
  }

  readonly call: CallMain = <Input, Output>({ name }: MainCall<Input, Output>, input: Input) =>
    new Promise<Output>((resolve, reject) => {
      if (this.#isClosed) return reject(errorOf(CLOSED));
      const id = ++this.#lastId;
      this.#waiting.set(id, ({ output, failure }) => (failure ? reject(errorOf(failure)) : resolve(output as Output)));
      this.#send({ id, name, input });
    });

  /** A call without a response, which saves the message back. After `close`, it does nothing. */
  tell<Input>({ name }: MainCall<Input, void>, input: Input): void {
    if (!this.#isClosed) this.#send({ id: 0, name, input });
  }

  #send(request: MainRequest): void {
    if (this.#unsent !== undefined) return void this.#unsent.push(request);
    this.#unsent = [request];
    // Not from within the handler: inline, a report runs the sink.
    queueMicrotask(this.#report);
  }

  takeUnsent(): readonly MainRequest[] | undefined {
    const unsent = this.#unsent;
    this.#unsent = undefined;
    return unsent;
  }

  onResponse(response: MainResponse): void {
    this.#waiting.get(response.id)?.(response);
    this.#waiting.delete(response.id);
  }

  /** Rejects the calls that wait, and all later ones. */
  close(): void {
    this.#isClosed = true;
    for (const settle of this.#waiting.values()) settle({ failure: CLOSED });
    this.#waiting.clear();
  }
}

/** The main thread's side. */
export class MainServices {
  readonly #services = new Map<string, (input: never) => unknown>();

  serve<Input, Output>({ name }: MainCall<Input, Output>, service: (input: Input) => Output | Promise<Output>): void {
    this.#services.set(name, service);
  }

  /** Serves a call of `tell`, without the promises of a response. */
  hear({ name, input }: MainRequest): void {
    try {
      this.#services.get(name)?.(input as never);
    } catch {
      // As with `respond`, a failure must not cost the report's other calls.
    }
  }

  /** Never rejects. */
  async respond({ id, name, input }: MainRequest): Promise<MainResponse> {
    try {
      const service = this.#services.get(name);
      if (service === undefined) throw new RefusedError(`${name} needs a running pipeline`);
      return { type: 'response', id, output: await service(input as never) };
    } catch (error) {
      return { type: 'response', id, failure: failureOf(error) };
    }
  }
}

const CLOSED: Failure = { message: 'the pipeline was closed', retryable: true };

function errorOf({ message, retryable }: Failure): Error {
  return retryable ? new Error(message) : new RefusedError(message);
}
