/**
 * Control calls between threads (start, stop, inspect) by comlink over a MessagePort. Never data: a call costs 40 µs.
 *
 * Two things are added to comlink: errors keep their name, code and fields, and a call to a thread that has died is
 * rejected instead of waiting for ever.
 */

import type { MessagePort } from 'node:worker_threads';
import * as comlink from 'comlink';
import { fromPlainError, type PlainError, toPlainError } from './plain-error.ts';

/** The thread at the other end is gone, or the link was closed: the call may or may not have happened. */
export class ControlDownError extends Error {
  readonly code = 'CONTROL_DOWN';

  constructor(method: string) {
    super(`control call ${method}: the other thread is gone`);
    this.name = 'ControlDownError';
  }
}

export interface ControlLink<Api> {
  /** @throws the method's error, with its name, code and fields; ControlDownError if the other thread has exited */
  call<Name extends keyof Api & string>(
    method: Name,
    ...parameters: Api[Name] extends (...parameters: infer Parameters) => unknown ? Parameters : never
  ): Promise<Api[Name] extends (...parameters: never[]) => infer Result ? Awaited<Result> : never>;
  /** Called once when the other end is gone. */
  onDown(listener: () => void): void;
  close(): void;
}

/** Errors travel as values. Comlink's handler for them drops their fields, and we may not replace it, because the host shares it. */
type Outcome = { readonly value: unknown } | { readonly error: PlainError };
type Dispatch = (method: string, parameters: readonly unknown[]) => Promise<Outcome>;

/** Lets the other end of the port call these methods. Ends with the port. */
export function exposeControl(api: object, port: MessagePort): void {
  const dispatch: Dispatch = async (method, parameters) => {
    try {
      return { value: await Reflect.apply(Reflect.get(api, method), api, parameters) };
    } catch (error) {
      return { error: toPlainError(error) };
    }
  };
  comlink.expose(dispatch, endpointOf(port));
}

export function openControl<Api>(port: MessagePort): ControlLink<Api> {
  const dispatch = comlink.wrap<Dispatch>(endpointOf(port));
  const pending = new Map<symbol, (error: Error) => void>();
  const listeners: (() => void)[] = [];
  let isUp = true;
  const takeDown = (): void => {
    if (!isUp) return;
    isUp = false;
    for (const reject of pending.values()) reject(new ControlDownError('under way'));
    pending.clear();
    for (const listener of listeners) listener();
  };
  port.on('close', takeDown);
  return {
    call(method, ...parameters) {
      if (!isUp) return Promise.reject(new ControlDownError(method));
      const id = Symbol(method);
      return new Promise((resolve, reject) => {
        pending.set(id, reject);
        dispatch(method, parameters)
          // The type of a remote result cannot be checked here; both ends are compiled against the same `Api`.
          .then((outcome) =>
            'error' in outcome ? reject(fromPlainError(outcome.error)) : resolve(outcome.value as never),
          )
          .catch(reject)
          .finally(() => pending.delete(id));
      });
    },
    onDown(listener) {
      listeners.push(listener);
    },
    close() {
      port.close();
      takeDown();
    },
  };
}

/** Not with the port's own `addEventListener`: its first MessageEvent loads undici, which costs 80 ms and 3 MiB on each thread. */
function endpointOf(port: MessagePort): comlink.Endpoint {
  const messages = new EventTarget();
  port.on('message', (data: unknown) => messages.dispatchEvent(Object.assign(new Event('message'), { data })));
  return {
    postMessage: (message: unknown, transfer) => port.postMessage(message, transfer ?? []),
    addEventListener: (type, listener) => messages.addEventListener(type, listener),
    removeEventListener: (type, listener) => messages.removeEventListener(type, listener),
  };
}
