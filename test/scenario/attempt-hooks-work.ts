/** The work of attempt-hooks.test.ts. Worker threads import it from here. */

import { defineHandler, NonRetryableError, RetryLaterError } from '../../core/hooks/index.ts';
import { defineJob, defineWorkflow } from '../../plugins/workflow/index.ts';

export class GatewayError extends Error {
  override name = 'GatewayError';
  readonly status = 502;
  readonly code = 'E_GATEWAY';
  readonly token = 'secret';
}

export function callGateway(): never {
  throw new GatewayError('bad gateway', { cause: new RangeError('no route') });
}

const common = { file: import.meta.url, retry: { attempts: 2, delayMs: 1 } };
const waited = new Set<string>();

export const mail = defineJob({
  ...common,
  name: 'mail',
  async run({ data }, { id, signal }) {
    if (data === 'fail') callGateway();
    if (data === 'hang') await new Promise((resolve) => signal.addEventListener('abort', resolve));
    if (data !== 'wait' || waited.has(id)) return;
    waited.add(id);
    throw new RetryLaterError('not yet', 1, { usesAttempt: false });
  },
  onFailure(error) {
    if (error.name !== 'GatewayError') throw new Error(`onFailure got ${error.name}`);
  },
});

export const order = defineWorkflow({
  ...common,
  name: 'order',
  version: 1,
  startOn: 'placed',
  async run({ data }, { step }) {
    await step('pay: card', () => {}, { undo: () => {} });
    if (data === 'bug') callGateway();
    await step('ship', () => (data === 'outage' ? callGateway() : Promise.reject(new NonRetryableError('sold out'))));
  },
  onFailure() {},
});

export const meter = defineHandler({
  ...common,
  name: 'meter',
  tasks: true,
  failures: true,
  create: () => ({
    handle({ type }) {
      if (type === 'bad') callGateway();
      if (type === 'exit') process.exit(1);
      if (type === 'astray') return { events: [{ topic: 'nowhere', event: { type } }] };
      return { timers: { soon: { afterMs: 1 } } };
    },
    onTimer: () => ({ tasks: { read: { timeoutMs: 20, retry: { attempts: 1 } } } }),
    runTask: () => new Promise(() => {}),
    onTask() {},
    onFailure({ error }) {
      if (error.name !== 'GatewayError') throw new Error(`onFailure got ${error.name}`);
    },
  }),
});
