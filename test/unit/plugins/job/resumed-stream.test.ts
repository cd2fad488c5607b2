/** A job or a step that goes on from its checkpoint in a new task: readers keep what it wrote before the checkpoint. */

import { RetryLaterError, type StreamChunk, type StreamEnd } from '../../../../core/hooks/index.ts';
import { defineJob, defineWorkflow, runsOf, type StepContext } from '../../../../plugins/workflow/index.ts';
import { testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/job, streams that resume');

/** As the browser in docs/requests.md#stream-output. */
function textOf(all: readonly (StreamChunk | StreamEnd)[]): string {
  let [chunks, hasEnded]: [StreamChunk[], boolean] = [[], false];
  for (const chunk of all) {
    if (chunk.type === 'data') chunks = [...(hasEnded ? [] : chunks), chunk];
    if (chunk.type === 'reset') chunks = chunks.slice(0, chunks.findIndex(({ id }) => id === chunk.data) + 1);
    hasEnded = chunk.type === 'end';
  }
  return chunks.map(({ data }) => data).join(' ');
}

/** Fails twice, both times after its only checkpoint. */
function writer(failure: Error) {
  let calls = 0;
  return async ({ write, checkpoint, resumed }: StepContext): Promise<void> => {
    if (resumed === undefined) {
      write('Hello');
      await checkpoint(true);
    }
    write('Ada');
    if (++calls < 3) throw failure;
  };
}

const retry = { attempts: 1 };
const job = (write: ReturnType<typeof writer>) =>
  defineJob({ name: 'greet', retry, run: (_, context) => write(context) });
const workflow = (write: ReturnType<typeof writer>) =>
  defineWorkflow({ name: 'greet', version: 1, retry, run: (_, { step }) => step('write', write) });

const CASES = {
  'a job that has asked to wait': job(writer(new RetryLaterError('not yet', 1000, { usesAttempt: false }))),
  'a failed job that is retried': job(writer(new Error('down'))),
  'a held step that is retried': workflow(writer(new Error('down'))),
};

for (const [name, definition] of Object.entries(CASES))
  t(`${name} continues its stream after the checkpoint`, async () => {
    const topology = await testTopology({ handlers: [definition] });
    const runs = runsOf(topology, definition);
    const chunks: (StreamChunk | StreamEnd)[] = [];
    await runs.start(undefined, { key: 'ada' });
    runs.stream('ada').subscribe((chunk) => chunks.push(chunk));
    for (let round = 0; round < 3; round += 1) {
      await topology.advance(1000);
      await runs.retry({});
    }
    assert.is((await runs.get('ada'))?.phase, 'done');
    assert.is(textOf(chunks), 'Hello Ada');
    await topology.close();
  });

t.run();
