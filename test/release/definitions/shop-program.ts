/** Runs the shop with the build in the first argument, and the options in the second. shop-process.ts calls its app. */

import { writeSync } from 'node:fs';
import { messageOf } from '../../../core/kit/errors.ts';
import { importEntry } from '../../support/releases.ts';
import { openStreamsOf } from '../open-streams/pipelines.ts';
import { definitionsOf } from './shop.ts';
import { waitingDefinitionsOf } from './waiting.ts';

const [root = '', json = ''] = process.argv.slice(2);
const { names, survives, killedAt, survivesSplits, app: which = 'shop', ...options } = JSON.parse(json);
const { defineApp } = await importEntry<typeof import('threadkeeper')>(root, '.');

function log(level: string, text: string): void {
  console.log(`${level} ${text}`);
  const step = /(?<=is being converted: ).*|has format \d+ now|topic \S+\.merged is deleted/.exec(text)?.[0];
  if (step !== undefined && survives !== undefined && !survives.includes(step)) killAt(step);
  if (killedAt !== undefined && text.includes(killedAt)) killAt(killedAt);
}

function killAt(step: string): void {
  writeSync(1, `killed at ${step}\n`);
  process.kill(process.pid, 'SIGKILL');
}

async function partsOf(): Promise<object> {
  if (which === 'shop') return { handlers: await definitionsOf(root, names) };
  if (which === 'waiting') return { handlers: await waitingDefinitionsOf(root) };
  const { handlers, pipelines } = await openStreamsOf(root);
  return { handlers, config: { ...options.config, pipelines } };
}

/**
 * A split deletes its group. It dies at the first one of each kind of step, and at the second, when the first may be on its way to a
 * commit. Whether a second is left depends on what has been committed before the other kills.
 */
async function dieAtSplits(): Promise<void> {
  const { StateTable } = await import('../../../core/events/operators/state-table.ts');
  const { SHARED } = await import('../../../core/events/operators/shared-entries.ts');
  const remove = StateTable.prototype.delete;
  const splitting = new Set<string>();
  StateTable.prototype.delete = function (name) {
    const kind = name.includes(SHARED) ? name.slice(0, name.indexOf(':')) : null;
    const step = kind !== null && splitting.has(kind) ? `${kind} again` : kind;
    if (step !== null && !survivesSplits.includes(step)) killAt(step);
    if (kind !== null) splitting.add(kind);
    return remove.call(this, name);
  };
}

if (survivesSplits !== undefined) await dieAtSplits();
const app = defineApp({ signals: false, env: {}, log, ...options, ...(await partsOf()) });

process.on('message', ({ id, call, args }: { id: number; call: string; args: unknown[] }) => {
  const returned = Reflect.get(app, call).apply(app, args);
  Promise.resolve(call === 'states' || call === 'read' ? Array.fromAsync(returned) : returned).then(
    (result) => process.send?.({ id, result: call === 'start' ? null : result }),
    (error: unknown) => process.send?.({ id, error: messageOf(error) }),
  );
});
process.on('disconnect', () => process.exit());
process.send?.({ id: 0 });
