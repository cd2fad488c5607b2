/**
 * The jobs of unversioned-runs.test.ts, and the program that ends them with the last release, eight days ago. Arguments: the build, and
 * the app's options.
 */

import type { AppOptions } from 'threadkeeper';
import { importEntry } from '../support/releases.ts';

const DAY_MS = 86_400_000;

/** Only `note` asks for the week that was the default. */
export async function jobsOf(root: string, isUpgraded: boolean) {
  const { defineJob } = await importEntry<typeof import('threadkeeper/workflow')>(root, './workflow');
  const { NonRetryableError } = await importEntry<typeof import('threadkeeper/plugin')>(root, './plugin');
  const run = () => (isUpgraded ? 'sent' : Promise.reject(new NonRetryableError('bounced')));
  const note = defineJob({ name: 'note', run, ...(isUpgraded && { keepMs: { failed: 7 * DAY_MS } }) });
  return [defineJob({ name: 'mail', run }), note] as const;
}

async function main(root: string, options: AppOptions): Promise<void> {
  const { now } = Date;
  Date.now = () => now() - 8 * DAY_MS;
  const { defineApp } = await importEntry<typeof import('threadkeeper')>(root, '.');
  const { runsOf } = await importEntry<typeof import('threadkeeper/workflow')>(root, './workflow');
  const jobs = await jobsOf(root, false);
  const app = defineApp({ ...options, handlers: [...jobs] });
  for (const job of jobs) {
    await runsOf(app, job).start(null, { key: 'k' });
    await runsOf(app, job)
      .result('k')
      .catch(({ message }: Error) => console.log(message));
  }
  await app.stop();
}

const [, program, root = '', options = ''] = process.argv;
if (program === import.meta.filename) await main(root, JSON.parse(options));
