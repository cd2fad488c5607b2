import { setImmediate as nextTurn } from 'node:timers/promises';
import { propertiesOf } from '../../../../../../core/kit/properties.ts';
import type { CallMain } from '../../../../../../runtime/pipelines/base/handler/main-calls.ts';
import { TaskWrites } from '../../../../../../runtime/pipelines/base/handler/task-writes.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('pipeline/base/handler/task-writes');

t('sends the first chunk at once, and later ones at the beat, or before a checkpoint or the end', async () => {
  const [sent, timers]: [unknown[], Map<number, () => void>] = [[], new Map()];
  let nowMs = 1050;
  const callMain: CallMain = async ({ name }, input) => sent.push(propertiesOf(input).lines ?? name) as never;
  const startTimer = (ms: number, onTime: () => void) => {
    timers.set(nowMs + ms, onTime);
    return () => timers.clear();
  };
  const writes = new TaskWrites(1, callMain, { clock: { elapsedMs: () => nowMs }, startTimer }, () => {});
  const write = (chunk: number) => nextTurn(writes.write(chunk));
  for (const chunk of [1, 2, 3]) await write(chunk);
  assert.equal([sent, [...timers.keys()]], [['1'], [1200]]);
  nowMs = 1200;
  await nextTurn(timers.get(nowMs)?.());
  await write(4);
  await writes.checkpoint(null);
  await write(5);
  await new Promise<void>((resolve) => writes.close(resolve));
  assert.equal([sent, timers.size], [['1', '2\n3', '4', 'checkpoint', '5'], 0]);
});

t.run();
