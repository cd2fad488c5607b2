/** One life of faults/crash-on-empty-disks: restores the backup, and prints how its run has ended, unless that kills the process. */

import { join } from 'node:path';
import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';

const [folder = '', life = '', first = ''] = process.argv.slice(2);

const killer = defineJob({ name: 'killer', run: () => process.kill(process.pid, 'SIGKILL') });
const parent = defineJob({
  name: 'parent',
  retry: { attempts: 1 },
  run: async (): Promise<void> => void (await runsOf(app, killer).start(null, { key: 'killer', id: 'once' })),
});
const backup = { to: join(folder, 'backup'), leaseMs: 1000 };
const app = defineApp({ handlers: [killer, parent], config: { ensemble: { dataDir: join(folder, life), backup } } });

if (life === 'setup') {
  await app.pause(first);
  if (first === 'parent') await runsOf(app, parent).start(null, { key: 'parent' });
  else await runsOf(app, killer).start(null, { key: 'killer' });
} else {
  await app.resume(first);
  if (first === 'parent') await runsOf(app, parent).result('parent');
  console.log(await runsOf(app, killer).result('killer').catch(String));
}
await app.stop();
