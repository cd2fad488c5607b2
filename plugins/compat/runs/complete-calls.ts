/**
 * During a deploy, a handle may be newer than its worker. A call that an older worker would misread gets an operation of its own, which
 * that worker refuses as unknown. A hand-written runtime lacks the operation's method.
 */

import { propertiesOf } from '../../runs/errors.ts';

export function isUnknownCall(error: unknown): boolean {
  return propertiesOf(propertiesOf(error).cause).code === 'UNKNOWN_REQUEST';
}

/** Awaits a call that older ones can stand in for. @returns undefined if the runtime or the worker lacks it */
export async function ifKnown<Result>(call: Promise<Result> | undefined): Promise<Result | undefined> {
  try {
    return await call;
  } catch (error) {
    if (isUnknownCall(error)) return undefined;
    throw error;
  }
}

/**
 * Awaits a call that nothing older can stand in for.
 * @param feature  as the user has written it, such as `list({ reverse: true })`
 * @param call  undefined if the runtime lacks the method
 * @throws RangeError with the code `WORKER_TOO_OLD`
 */
export async function fromNewWorker<Result>(feature: string, call: Promise<Result> | undefined): Promise<Result> {
  if (call === undefined) throw tooOld(`${feature} needs an app or a runtime of this release of Threadkeeper`);
  try {
    return await call;
  } catch (error) {
    if (!isUnknownCall(error)) throw error;
    throw tooOld(`the worker's release of Threadkeeper does not know ${feature}: upgrade the worker first`);
  }
}

function tooOld(message: string): RangeError {
  return Object.assign(new RangeError(message), { code: 'WORKER_TOO_OLD' });
}
