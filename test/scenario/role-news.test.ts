/** What the log tells of elections, and how far replicas of different epochs are apart. */

import type { Runtime } from '../../runtime/app/index.ts';
import { formatStatus } from '../../runtime/cli/status.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/role news');

const lines: string[] = [];
let runtime: Runtime;
t.before(async () => {
  runtime = await start({
    config: { ensemble: { inMemory: true, clientPort: 0 } },
    log: (_level, text) => void lines.push(text),
  });
});
t.after(() => runtime.close());

t('when a leader dies, the log says who looks for another one, who was elected, and why', async () => {
  lines.length = 0;
  const killed = await runtime.killReplica('leader');
  const told = (pattern: RegExp) => eventually(() => lines.some((line) => pattern.test(line)));
  await told(new RegExp(`^replica \\d looks for a leader: the link to its leader ${killed} went down$`));
  await told(/^replica \d leads epoch \d+: a quorum elected \d in round \d+$/);
  await told(/^replica \d follows replica \d in epoch \d+: /);
});

t('a replica that is still in the epoch before has no number for its lag', async () => {
  // One that was killed is missing until it has a thread again.
  await eventually(async () => (await runtime.status()).replicas.length === 3);
  const { replicas, ...status } = await runtime.status();
  const [first, second, third] = replicas;
  assert.ok(first !== undefined && second !== undefined && third !== undefined);
  const zxids = ['0x200000003', '0x200000001', '0x1000000ff'];
  const shown = [first, second, third].map((replica, index) => ({ ...replica, zxid: zxids[index] ?? '' }));
  const rows = formatStatus({ ...status, replicas: shown })
    .split('\n')
    .slice(-3);
  assert.equal(
    rows.map((row) => / 0x\w+ +(\S+)/.exec(row)?.[1]),
    ['0', '2', '-'],
  );
});

t.run();
