import { formatStatus } from '../../../../../runtime/cli/status.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('compat/app/status');

/** What `status` prints for a process that sends no version, no findings, and only these counts. */
function printed(more: object): string {
  const names = { name: 'orders', topic: 'orders', state: 'running', generator: 'failed', generatorProblem: 'no port' };
  const flow = { ...names, slots: 8, oldestMs: null, handlerMs: null, stall: null, stoppedPartitions: [], ...more };
  const connection = { state: 'connected', connectString: 'zk:1', server: 'zk:1', failures: {} };
  const sent = JSON.stringify({ connection, replicas: [], plugins: [], pipelines: { pipelines: [flow], topics: [] } });
  return formatStatus(JSON.parse(sent));
}

t('the status of an older process gets its findings, and the counts that it lacks', () => {
  assert.match(printed({}), /findings:\n.*no port/);
  assert.not.match(printed({}), /undefined|NaN/);
});

t('work that a process does not report is not shown as none', () => {
  assert.not.match(printed({}), 'work of');
  assert.match(printed({ work: { waiting: 0, delayed: 0, running: 0, failed: 0, oldestWaitingMs: null } }), 'work of');
});

t.run();
