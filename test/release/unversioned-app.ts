/**
 * The workflow of unversioned-runs.test.ts, and the program that runs it with any build. A key's name says where its run stops before
 * the upgrade. Arguments: the build, the app's options, and `write` or the point at which the process kills itself.
 */

import { appendFileSync } from 'node:fs';
import type { AppOptions } from 'threadkeeper';
import { eventually } from '../support/eventually.ts';
import { importEntry } from '../support/releases.ts';

export type KillPoint = 'after the upgrade' | 'in an undo' | 'in the turn that holds' | 'after that turn';

interface Code {
  readonly isUpgraded: boolean;
  readonly version?: number;
  onEffect(line: string): void;
}

export async function orderOf(root: string, { isUpgraded, onEffect, ...settings }: Code) {
  const { defineWorkflow } = await importEntry<typeof import('threadkeeper/workflow')>(root, './workflow');
  const { NonRetryableError } = await importEntry<typeof import('threadkeeper/plugin')>(root, './plugin');
  return defineWorkflow({
    name: 'order',
    ...settings,
    async run(_, { key, step, waitFor }) {
      function refund(): void {
        if (!isUpgraded && key === 'undoing') throw new Error('the bank is busy');
        if (!isUpgraded && key.startsWith('stopped')) throw new NonRetryableError('the bank is closed');
        onEffect(`refund ${key}`);
      }
      // Without a version, a deploy was free to drop a step.
      if (!isUpgraded) await step('audit', () => {});
      await step('charge', () => onEffect(`charge ${key}`), { undo: refund, attempts: 1000, maxDelayMs: 1000 });
      if (key !== 'waiting') throw new Error('sold out');
      await waitFor('packed');
      await waitFor('approved');
      await step('ship', () => Promise.reject(new Error('the warehouse is down')), { attempts: 1 });
    },
  });
}

async function main(root: string, options: AppOptions, mode: KillPoint | 'write'): Promise<void> {
  const { defineApp } = await importEntry<typeof import('threadkeeper')>(root, '.');
  const { runsOf } = await importEntry<typeof import('threadkeeper/workflow')>(root, './workflow');
  const reach = (point: KillPoint) => point === mode && process.kill(process.pid, 'SIGKILL');
  const onEffect = (line: string): void => {
    if (line.startsWith('refund')) reach('in an undo');
    appendFileSync('effects', `${line}\n`);
  };
  const log = (_: string, line: string): void => {
    if (/has format \d+ now/.test(line)) reach('after the upgrade');
    if (/is held until/.test(line)) reach('in the turn that holds');
    console.error(line);
  };
  const isUpgraded = mode !== 'write';
  const order = await orderOf(root, { isUpgraded, onEffect, ...(isUpgraded && { version: 1 }) });
  const app = defineApp({ ...options, handlers: [order], log });
  await app.start();
  if (isUpgraded) {
    await eventually(async () => (await app.countStates('order', { by: 'status' })).held !== undefined, WITHIN);
    return void reach('after that turn');
  }
  const orders = runsOf(app, order);
  for (const key of ['waiting', 'undoing', 'stopped/retried', 'stopped/redriven', 'failed'])
    await orders.start(null, { key });
  await eventually(async () => {
    const { suspended, held, failed } = await orders.counts({ by: 'phase' });
    const isUndoing = (await orders.get('undoing'))?.steps[1]?.undo?.error !== undefined;
    return suspended === 1 && held === 2 && failed === 1 && isUndoing && (await app.deadLetters('order')).length === 2;
  }, WITHIN);
  await app.stop();
}

const WITHIN = { withinMs: 120_000 };
const [, program, root = '', options = '', mode] = process.argv;
if (program === import.meta.filename) await main(root, JSON.parse(options), mode as KillPoint);
