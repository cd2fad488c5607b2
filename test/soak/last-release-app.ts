/** The app of last-release.test.ts, on any build. As a program, `last-release-app.js ROOT PORT` is its worker. */

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { handlersOf } from '../faults/upgraded-jobs.ts';
import { workflowsOf } from '../faults/upgraded-runs.ts';

/** @param root  a built checkout */
export async function appOf(root: string, options: import('../../runtime/app/index.ts').AppOptions) {
  const load = (folder: string) => import(pathToFileURL(join(root, 'dist', folder, 'index.js')).href);
  const { defineApp }: typeof import('../../runtime/app/index.ts') = await load('runtime/app');
  const hooks: typeof import('../../core/hooks/index.ts') = await load('core/hooks');
  const workflow: typeof import('../../plugins/workflow/index.ts') = await load('plugins/workflow');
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
