/**
 * The retried runs of unversioned-runs.test.ts, and the program that writes them with the last release. A key's name
 * says where its run stops before the upgrade. Arguments: the build, and the app's options.
 */

import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import type { AppOptions } from 'threadkeeper';
import { eventually } from '../support/eventually.ts';
import { importEntry } from '../support/releases.ts';

/** A rewind resets 400 steps in one commit. */
const SLEEPS = 1000;
const WITHIN = { withinMs: 120_000 };
const PATIENT = { attempts: 1000, maxDelayMs: 1000 };

interface World {
  readonly cwd: string;
  readonly isUpgraded: boolean;
  /** The runs whose flight can be booked by now. */
  readonly retried: Pick<Set<string>, 'has'>;
}

export async function tripOf(root: string, { cwd, isUpgraded, retried }: World) {
  const { defineWorkflow } = await importEntry<typeof import('threadkeeper/workflow')>(root, './workflow');
  const { NonRetryableError } = await importEntry<typeof import('threadkeeper/plugin')>(root, './plugin');
  return defineWorkflow({
    name: 'trip',
    ...(isUpgraded && { version: 1 }),
    async run(_, { key, step, sleep, waitFor }) {
      function act(what: string, { id }: { readonly id: string }): void {
        const isBusy = what === 'refund' ? key === 'requested' : key === 'repeating' && retried.has(key);
        if (isBusy && !isUpgraded) throw new Error('the bank is busy');
        appendFileSync(join(cwd, 'effects'), `${JSON.stringify([key, what, id])}\n`);
      }
      if (key === 'resetting') for (let n = 0; n < SLEEPS; n += 1) void sleep(`nap ${n}`, 86_400_000);
      await step('quote', (call) => act('quote', call));
      await step('charge', (call) => act('charge', call), { ...PATIENT, undo: (_, call) => act('refund', call) });
      await step('hotel', (call) => act('hotel', call), { undo: (_, call) => act('vacate', call) });
      await step('flight', (call) => {
        if (!retried.has(key)) throw new NonRetryableError('no seats');
        act('flight', call);
      });
      return (await waitFor('approved')).data;
    },
  });
}

async function main(root: string, options: AppOptions & { readonly cwd: string }): Promise<void> {
  const { defineApp } = await importEntry<typeof import('threadkeeper')>(root, '.');
  const { runsOf } = await importEntry<typeof import('threadkeeper/workflow')>(root, './workflow');
  const retried = new Set<string>();
  const trip = await tripOf(root, { cwd: options.cwd, isUpgraded: false, retried });
  const app = defineApp({ ...options, handlers: [trip] });
  const trips = runsOf(app, trip);
  const stepOf = async (key: string, name: string) => (await trips.get(key))?.steps.find((one) => one.name === name);
  async function retry(key: string): Promise<void> {
    retried.add(key);
    await trips.retry(key);
  }

  const failing = ['waiting', 'waiting/cancelled', 'repeating', 'resetting'];
  for (const key of [...failing, 'requested']) await trips.start(null, { key });
  await trips.send('requested', 'approved', 'early');
  await eventually(async () => (await trips.counts()).failed === failing.length, WITHIN);
  await eventually(async () => (await stepOf('requested', 'charge'))?.undo?.error !== undefined, WITHIN);
  await retry('requested');
  for (const key of ['waiting', 'waiting/cancelled']) {
    await retry(key);
    await eventually(async () => (await stepOf(key, 'flight'))?.status === 'done', WITHIN);
  }
  await retry('repeating');
  await eventually(async () => (await stepOf('repeating', 'charge'))?.error !== undefined, WITHIN);
  await app.stop();

  // The turn that begins a rewind logs this, and is still committed. Only an app's first rewind is logged.
  const log = (_: string, line: string): void => void (/the retry repeats/.test(line) && last.stop());
  const last = defineApp({ ...options, handlers: [trip], log });
  // The stop may reject the call.
  await runsOf(last, trip).retry('resetting').catch(console.error);
}

const [, program, root = '', options = ''] = process.argv;
if (program === import.meta.filename) await main(root, JSON.parse(options));
