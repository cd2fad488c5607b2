/** A handler, a job and a workflow with one znode as their concurrency. Each call logs its key, and runs until `/released` has that. */

import { setTimeout as pause } from 'node:timers/promises';
import { defineHandler, defineZnode, type PluginLog, type ZnodeReader } from 'threadkeeper/plugin';
import { defineJob, defineWorkflow } from 'threadkeeper/workflow';
import { NUMBER } from '../support/schemas.ts';

export const slots = defineZnode('/settings/slots', NUMBER, { default: 3 });

async function work(key: unknown, { get, log }: Pick<ZnodeReader, 'get'> & { log: PluginLog }): Promise<void> {
  log.info(`began <${key}>`);
  while (!(await get('/released'))?.includes(String(key))) await pause(20);
}

const common = { concurrency: slots, file: import.meta.url };

export const handler = defineHandler({
  ...common,
  name: 'handler',
  create: (_, context) => ({ handle: ({ partitionkey }) => work(partitionkey, context) }),
});
export const job = defineJob({ ...common, name: 'job', run: (_, context) => work(context.key, context) });
export const flow = defineWorkflow({
  ...common,
  name: 'flow',
  version: 1,
  run: ({ partitionkey }, { step }) => step('work', (context) => work(partitionkey, context)),
});
