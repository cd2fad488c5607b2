/** Two real processes share a job over `kafka`, and one of them stands still for longer than its sessions (E358). */

import type { WorkflowRun } from '../../plugins/workflow/index.ts';
import type { PipelineStatus } from '../../runtime/pipelines/base/pipeline-status.ts';
import { type FleetProcess, GrowingFleet } from '../kills/growing-fleet.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/blocked jobs', { timeoutMs: 400_000 });

const PATIENCE = { withinMs: 180_000, everyMs: 200 };
const FLEET = { servers: 'ours', app: 'deploy', partitions: 2, sessionTimeoutMs: 6000, handler: {} } as const;

const statusIn = (process: FleetProcess) => process.call<PipelineStatus>('statusOf', 'work');

t('a job that blocks its process past the sessions ends, and counts say meanwhile what they lack', async () => {
  await GrowingFleet.use(FLEET, async (fleet) => {
    const both = await Promise.all([fleet.add(), fleet.add()]);
    const isShared = async () => (await Promise.all(both.map(statusIn))).every((one) => one.partitions?.own === 1);
    await eventually(isShared, PATIENCE);
    assert.is((await statusIn(fleet.oldest)).work.uncountedPartitions, undefined);
    // The job may block this process before it has responded.
    const added = fleet.oldest.call('add', ['report'], { blocksMs: 16_000 });
    const starts = () => both.flatMap(({ steps }) => steps).length;
    await eventually(() => starts() > 0, PATIENCE);
    const [free = fleet.oldest] = both.filter(({ steps }) => steps.length === 0);
    assert.is((await statusIn(free)).work.uncountedPartitions, 1);
    await added;
    const isDone = async () => (await fleet.oldest.call<WorkflowRun>('get', 'report')).status === 'done';
    await eventually(async () => starts() > 2 || (await isDone()), PATIENCE);
    assert.ok(starts() <= 2, `it began ${starts()} times:\n${both.map(({ output }) => output).join('\n')}`);
  });
});

t.run();
