import { keyRecordText, parseKeyRecord } from '../../../../../../core/events/state/key-record.ts';
import type { StoredTask } from '../../../../../../core/events/tasks/task-record.ts';
import { MemoryBudget } from '../../../../../../core/kit/memory-budget.ts';
import { SYSTEM_SEAMS, systemClock } from '../../../../../../runtime/events/shared/seams.ts';
import { StartGate } from '../../../../../../runtime/pipelines/base/memory/start-gate.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('pipeline/base/memory/start-gate');
const MIB = 1 << 20;

/** Work may take 64 MiB. A key's state is its size. */
function rig({ hasCrashed = false, poolBytes = Infinity } = {}) {
  const use = { share: 0.6, of: 'heap' as const, limitBytes: 256 * MIB };
  const time = { ms: 0 };
  const warnings: string[] = [];
  const gate = new StartGate({
    memory: { budget: new MemoryBudget(use.limitBytes, () => 0), use, hasCrashed, isFull: () => use.share > 0.8 },
    poolBytes,
    view: { show: () => null, store: () => ({}), bytesOf: Number },
    seams: {
      ...SYSTEM_SEAMS,
      clock: { ...systemClock, elapsedMs: () => time.ms },
      log: { info() {}, warn: (text) => warnings.push(text) },
    },
    signal: new AbortController().signal,
  });
  const running: StoredTask[] = [];
  /** Starts up to 100 tasks. @returns how many run */
  const fill = (state = 0, key?: string): number => {
    const record = keyRecordText({ ...parseKeyRecord(null), state });
    while (running.length < 100) {
      const task = { key: key ?? `${running.length}`, ref: `${running.length}`, data: '' } as StoredTask;
      if (!gate.admitsTask(task, record, running.length, time.ms)) break;
      gate.onTaskStarted(task, time.ms);
      running.push(task);
    }
    return running.length;
  };
  const endAll = (chars: number): void => {
    for (const task of running.splice(0)) gate.onTaskEnded(task, chars);
  };
  return { gate, use, time, warnings, fill, endAll };
}

t('starts as many large keys as fit, and says so once', () => {
  const { gate, fill, endAll, warnings } = rig();
  assert.is(fill(10 * MIB), 6);
  endAll(0);
  assert.is(fill(1000 * MIB), 1);
  assert.equal(warnings, [gate.problem]);
});

t("counts a key once for all its tasks, and within the limit of its handler's threads", () => {
  assert.is(rig().fill(10 * MIB, 'ada'), 100);
  const { fill, gate } = rig({ poolBytes: 64 * MIB });
  assert.is(fill(10 * MIB), 2);
  assert.match(gate.problem ?? '', 'memoryMiB');
});

t('expects large results after it has seen one, but still starts a task each second', () => {
  const { fill, endAll, time } = rig();
  assert.is(fill(), 100);
  endAll(2 * MIB);
  assert.is(fill(), 10);
  time.ms += 1000;
  assert.is(fill(), 11);
});

t('runs one task at a time while the heap is nearly full', () => {
  const { fill, use } = rig();
  use.share = 0.9;
  assert.is(fill(), 1);
  use.share = 0.3;
  assert.is(fill(), 100);
});

t('reaches its full concurrency after a crash, also if no task ends', () => {
  const { fill, use, time } = rig({ hasCrashed: true });
  use.share = 0.3;
  assert.is(fill(), 1);
  for (; time.ms < 40_000; time.ms += 1000) fill();
  assert.is(fill(), 100);
});

t('ends a slow start after ten minutes without a held call, and not while it holds some', () => {
  const [idle, busy] = [rig({ hasCrashed: true }), rig({ hasCrashed: true })];
  idle.time.ms = 600_000;
  assert.equal([idle.fill(), idle.warnings], [100, []]);
  for (; busy.time.ms < 900_000; busy.time.ms += 60_000) assert.ok(busy.fill() < 100);
  busy.time.ms += 600_000;
  assert.is(busy.fill(), 100);
});

t.run();
