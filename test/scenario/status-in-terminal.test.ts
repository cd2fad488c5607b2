/** In a terminal, `status` is a summary that hides no problem. `status NAME` has the details, and a pipe gets everything. */

import { defineHandler, NonRetryableError } from '../../core/hooks/index.ts';
import { toPeerId } from '../../core/kit/ids.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { defineJob } from '../../plugins/workflow/index.ts';
import type { PipelineStatus, Runtime, RuntimeStatus } from '../../runtime/app/index.ts';
import { formatStatus } from '../../runtime/cli/status.ts';
import { formatPipeline } from '../../runtime/cli/status-pipeline.ts';
import { formatSummary } from '../../runtime/cli/status-summary.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('status-in-terminal', { timeoutMs: 120_000 });
const AS_TERMINAL = ['--import', 'data:text/javascript,process.stdout.isTTY = true'];
let runtime: Runtime;
let status: RuntimeStatus;
let port = '';

const type = (...args: string[]) => typeCommand(['status', ...args, '--client-port', port]);
const widthOf = (text: string): number => Math.max(...text.split('\n').map((line) => line.length));
const unwrapped = (text: string): string => text.replace(/\n {4}(?! )/g, ' ');

function refuse(): never {
  throw new NonRetryableError('no such customer');
}

/** The real status, with other pipelines that are changed copies of the healthy `visits`. */
function withPipelines(changes: readonly Partial<PipelineStatus>[], more: Partial<RuntimeStatus> = {}): RuntimeStatus {
  const visits = status.pipelines.pipelines.find(({ name }) => name === 'visits');
  assert.ok(visits);
  const pipelines = changes.map((change) => ({ ...visits, ...change }));
  return { ...status, findings: [], pipelines: { ...status.pipelines, pipelines }, ...more };
}

t.before(async () => {
  const [clientPort = 0] = await findFreePorts(1);
  port = String(clientPort);
  const billing = defineHandler({ name: 'billing', create: () => ({ handle: refuse }) });
  const pipelines = [
    definePipeline('visits', (from) =>
      from('clicks')
        .scan((count: number) => count + 1, 0)
        .keep(),
    ),
    { name: 'mail', topic: 'mail', handler: defineJob({ name: 'mail', run: () => 'sent' }) },
    { name: 'billing', topic: 'orders', handler: billing },
  ];
  const ensemble = { replicas: 1, clientPort, inMemory: true };
  const config: object = { ensemble, propagator: 'log', pipelines };
  runtime = await start({ config, log: () => undefined });
  await runtime.publish('clicks', { type: 'click', partitionkey: 'ada' });
  await runtime.publish('orders', { type: 'order', partitionkey: 'ada' });
  await runtime.catchUp('visits');
  await eventually(async () => {
    status = await runtime.status();
    return status.findings?.length === 1;
  });
});

t.after(() => runtime.close());

t('a terminal gets the summary, while --all and a pipe get all tables', async () => {
  const inTerminal = async (...args: string[]) =>
    (await runThreadkeeper(['status', ...args, '--client-port', port], { nodeArgs: AS_TERMINAL })).stdout;
  const summary = await inTerminal();
  assert.match(summary, /^needs attention \(1 finding\)\n\nfindings:\n.*no such customer/);
  assert.match(summary, /^pipeline +state +handled +waiting +running +failed$/m);
  assert.match(summary, /^visits +running +1 +0 +0 +0$/m);
  assert.match(summary, /^billing +running +0 +0 +0 +1$/m);
  assert.match(summary, `\nreplica 1 leads; port ${port}\n`);
  assert.not.match(summary, /visits\.handler|steps of/);
  assert.ok(widthOf(summary) <= 100, summary);
  for (const all of [await inTerminal('--all'), (await type()).stdout]) {
    assert.match(all, /\njobs of .*\nsteps of visits .*\nreplica +role /s);
    assert.match(all, formatStatus(status).split('\n\n')[1] ?? '?');
  }
});

t('a definition that merges its inputs generates nothing', async () => {
  const both = definePipeline('both', (from) => from('clicks').merge(from('orders')).keep());
  const config: object = {
    ensemble: { replicas: 1, clientPort: 0, inMemory: true },
    propagator: 'log',
    pipelines: [both],
  };
  const merging = await start({ config, log: () => undefined });
  try {
    await merging.publish('clicks', { type: 'click', partitionkey: 'ada' });
    await merging.catchUp('both');
    assert.match(formatSummary(await merging.status(), 100), /^both +running +1 +0 +0 +0$/m);
  } finally {
    await merging.close();
  }
});

t('a name selects one pipeline with its parts, and says that others have findings', async () => {
  const { stdout } = await type('visits');
  assert.match(stdout, /^visits: healthy\n.*\nsteps of visits .*lists 1 finding of other pipelines\n$/s);
  assert.not.match(stdout, /mail|billing/);
  assert.match((await type('mail')).stdout, /^mail: healthy\n\njobs of /);
  assert.match((await type('billing')).stdout, /^billing: needs attention.*no such customer.*\nbilling +orders /s);
  const parts = withPipelines([{ name: 'old' }, { name: 'old.handler' }, { name: 'old.other' }]);
  assert.match(formatPipeline(parts, 'old', 100), /^old\.handler /m);
  assert.not.match(formatPipeline(parts, 'old', 100), 'old.other');
  const { pipelines, findings }: RuntimeStatus = JSON.parse((await type('mail', '--json')).stdout);
  assert.equal([pipelines.pipelines.map(({ name }) => name), findings], [['mail'], []]);
});

t('an unknown name is a usage error that lists the known ones', async () => {
  const { exitCode, stdout, stderr } = await type('visit');
  assert.equal([exitCode, stdout], [2, '']);
  assert.match(stderr, /there is no pipeline visit \(pipelines: visits, mail, billing\)/);
});

t('the details of one pipeline keep what concerns the whole process, and all columns in any width', () => {
  const disk = {
    code: 'disk-full',
    level: 'bad',
    label: 'Disk full',
    detail: 'it is full',
    advice: 'Fix it.',
  } as const;
  const sick = withPipelines([{}], { findings: [disk] });
  const wordsOf = (width: number) => new Set(formatPipeline(sick, 'visits', width).split(/\s+/));
  assert.match(formatPipeline(sick, 'visits', 100), /^visits: unhealthy.*it is full/s);
  for (const width of [60, 80, 100]) {
    assert.ok(widthOf(formatPipeline(sick, 'visits', width)) <= width);
    assert.equal(wordsOf(width), wordsOf(Infinity));
  }
});

const WORK = { waiting: 0, delayed: 0, running: 0, failed: 0, oldestWaitingMs: null };
const TIME = { partition: 0, operator: 'steps', watermarkMs: 0, newestMs: 0, outOfOrderMs: 0, idleMs: null };
const CLOSE = { nextCloseMs: 1, nextStep: 'window', idleCloseAtMs: null };
const OBSTACLES: readonly (readonly [Partial<PipelineStatus>, RegExp])[] = [
  [{ state: 'paused' }, /^sick +paused/m],
  [{ work: { ...WORK, waiting: 7, oldestWaitingMs: 42_000 } }, /^sick .* 7 .*\s+longest wait 42\.0 s/m],
  [{ work: { ...WORK, failed: 5 } }, /^sick .* 5$/m],
  [{ work: { ...WORK, delayed: 3 }, retrying: 2, parked: 4 }, /3 delayed, 2 retrying, 4 parked/],
  [{ generator: 'ended', generated: 9 }, /9 generated, generator ended/],
  [{ discarded: { late: 6 } }, /sick: its operators discarded 6 events: 6 late/],
  [
    { eventTime: [{ ...TIME, ...CLOSE, heldBy: 'pipeline', cause: 'pipeline convert is paused' }] },
    /convert is paused/,
  ],
];

t('whatever holds up or drops an event shows, also among many pipelines', () => {
  const quiet = Array.from({ length: 200 }, (_, at) => ({ name: `quiet-${at}` }));
  for (const [change, expected] of OBSTACLES) {
    const summary = formatSummary(withPipelines([...quiet, { name: 'sick', ...change }]), 100);
    assert.match(summary, expected);
    assert.match(summary, 'and 181 more');
    assert.ok(summary.split('\n').length <= 30, summary);
  }
  const topics = status.pipelines.topics.map((topic) => ({ ...topic, dropped: 2 }));
  const deduped = { ...status, pipelines: { ...status.pipelines, topics } };
  assert.match(formatSummary(deduped, 100), 'topic clicks has dropped 2 duplicate events');
});

t('long names and long advice are wrapped and never cut, and a command stays on one line', () => {
  const name = 'n'.repeat(45);
  const command = `threadkeeper events reprocess ${name}`;
  const advice = `${'Check the name of that field. '.repeat(4)}Then run: ${command}`;
  const notices = [{ code: 'absent-part', pipeline: name, label: 'Absent part', detail: 'it is absent', advice }];
  const sick = withPipelines([{ name, generator: 'failing', retrying: 1000, parked: 1000 }], { notices });
  for (const width of [80, 100]) {
    const summary = formatSummary(sick, width);
    assert.ok(widthOf(summary) <= width, summary);
    for (const text of [command, `\n${name}\n`, '1000 parked']) assert.match(summary, text);
    assert.match(unwrapped(summary), advice);
  }
});

t('the replicas share one line, which names one that does not serve', () => {
  const [leader] = status.replicas;
  assert.ok(leader);
  const follower = { ...leader, clientPort: null, role: { ...leader.role, state: 'following' as const } };
  const stuck = { ...follower, role: { ...follower.role, active: false } };
  const replicas = [follower, leader, follower, stuck].map((one, at) => ({ ...one, id: toPeerId(at + 1) }));
  assert.match(
    formatSummary({ ...status, replicas }, 100),
    '\nreplica 2 leads, 1 and 3 follow, 4 is not serving; port',
  );
});

t.run();
