/** What a dead letter keeps of another program's record when its topic limits its size. */

import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { eventOfRecord, recordToWrite } from '../../../../../../core/events/envelope/passed-record.ts';
import { deadLetterIn } from '../../../../../../core/events/results/dead-letter.ts';
import { redrivenEvent } from '../../../../../../core/events/results/redrive.ts';
import { HookTable } from '../../../../../../core/hooks/plugin-hooks.ts';
import memory from '../../../../../../plugins/propagators/memory.ts';
import { SYSTEM_SEAMS } from '../../../../../../runtime/events/shared/seams.ts';
import { Topic } from '../../../../../../runtime/pipelines/base/topics/topic.ts';
import { Topics } from '../../../../../../runtime/pipelines/base/topics/topics.ts';
import { DeadLetters } from '../../../../../../runtime/pipelines/event-path/dead-letters/dead-letters.ts';
import { makeBench, makePropagator } from '../../../../../support/plugin-bench.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipeline/large letters');

const VALUE = `{ "text": "${'x'.repeat(9000)}" }`;

/** The dead letter as a topic with this limit stores it, and the value that its redrive writes. */
async function stored(bytesMax: number) {
  const faultOf = (event: CloudEvent) => (JSON.stringify(event).length > bytesMax ? 'too large' : null);
  const topic = new Topic('letters', Object.assign(await makePropagator(memory, {}, makeBench()), { faultOf }));
  const topics = new Topics({ run: 'r', clock: SYSTEM_SEAMS.clock });
  const letters = new DeadLetters({
    pipeline: 'p',
    hooks: new HookTable(() => {}),
    topics,
    seams: SYSTEM_SEAMS,
    topic,
  });
  const place = { topic: 'in', partition: 0, offset: 1 };
  const event = eventOfRecord({ key: null, value: Buffer.from(VALUE), headers: [] }, { ...place, timeMs: 0 });
  const cause = { plugin: 'x', hook: 'handler x', message: 'no' };
  const written = letters.eventOf({ pipeline: 'p', ...place, event, attempts: 1, time: '2024-01-01T00:00:00Z', cause });
  const letter = deadLetterIn(JSON.parse(JSON.stringify(written)));
  const redriven = letter === null ? null : redrivenEvent(letter);
  return { letter, value: redriven === null ? null : String(recordToWrite(redriven).value) };
}

t('without room for both, the record stays and the event goes', async () => {
  const { letter, value } = await stored(14_000);
  assert.equal([letter?.event, value], [null, VALUE]);
});

t('without room for the record, the event stays and the cause says so', async () => {
  const { letter, value } = await stored(11_000);
  assert.match(letter?.cause.message ?? '', 'its record is too large to keep');
  assert.is(value, JSON.stringify(JSON.parse(VALUE)));
});

t.run();
