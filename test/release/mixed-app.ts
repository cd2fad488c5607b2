/** The app of mixed-processes.test.ts, on any build. As a program, `mixed-app.js ROOT PORT` is its worker. */

import { pathToFileURL } from 'node:url';
import { handlersOf } from '../faults/upgraded-jobs.ts';
import { workflowsOf } from '../faults/upgraded-runs.ts';
import { entryFile } from '../support/releases.ts';

/** @param root  a built checkout */
export async function appOf(root: string, options: import('../../runtime/app/index.ts').AppOptions) {
  const load = (entry: string) => import(pathToFileURL(entryFile(root, entry)).href);
  const { defineApp }: typeof import('../../runtime/app/index.ts') = await load('.');
  const hooks: typeof import('../../core/hooks/index.ts') = await load('./plugin');
  const workflow: typeof import('../../plugins/workflow/index.ts') = await load('./workflow');
  const { job } = handlersOf(workflow, hooks.defineTopic, { isUpgraded: false, calls: [] });
  const [flow = job] = workflowsOf(workflow, hooks, { isUpgraded: true, calls: [] });
  const app = defineApp({ handlers: [job, flow], connectTimeoutMs: 120_000, ...options });
  return { app, jobs: workflow.runsOf(app, job), flows: workflow.runsOf(app, flow) };
}

const [, program, root = '', port] = process.argv;
if (program === import.meta.filename) {
  const { app } = await appOf(root, { config: { ensemble: { ui: { port: Number(port), password: 'secret' } } } });
  await app.start();
  console.log('working');
}
