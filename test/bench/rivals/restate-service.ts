/** Restate's handlers in the `keys` benchmark, as a process: `restate-service.js INSTALL_DIR PORT`. */

import { createServer } from 'node:http2';
import { createRequire } from 'node:module';
import { add, type Command, type Counter, onFired, progress } from '../keys/work.ts';

/** The SDK is installed on demand, so its own types are not available. */
interface Context {
  get(name: string): Promise<Counter | null>;
  set(name: string, value: Counter): void;
  run<Result>(name: string, action: () => Result): Promise<Result>;
  objectSendClient(object: { name: string }, key: string): Record<'run' | 'fire', (...args: unknown[]) => void>;
}

const [installDir = '', port = ''] = process.argv.slice(2);
const restate = createRequire(`${installDir}/`)('@restatedev/restate-sdk');
const COUNTER = { name: 'counter' };

async function run(context: Context, command: Command): Promise<unknown> {
  if (command.report) return progress(command);
  if (command.forward) {
    for (const next of command.forward) context.objectSendClient(COUNTER, next.key).run(next);
    return null;
  }
  const next = add(await context.get('counter'), command);
  context.set('counter', next);
  if (command.dueMs !== undefined) {
    const delay = Math.max(0, command.dueMs - Date.now());
    context.objectSendClient(COUNTER, command.key).fire(command.dueMs, restate.rpc.sendOpts({ delay }));
  }
  return next.sum;
}

async function flow(context: Context, command: Command): Promise<number> {
  let sum = 0;
  for (let n = 0; n < (command.steps ?? 0); n += 1)
    sum += (await context.run(`step ${n}`, () => add(null, command))).sum;
  return sum;
}

const fire = async (_: Context, dueMs: number): Promise<void> => onFired(dueMs);
const services = [
  restate.object({ ...COUNTER, handlers: { run, fire } }),
  restate.workflow({ name: 'flow', handlers: { run: flow } }),
];
createServer(restate.createEndpointHandler({ services })).listen(Number(port), '127.0.0.1');
