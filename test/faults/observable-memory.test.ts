/** An observable that floods a paused pipeline with small events holds only a bounded heap. */

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Subject } from 'rxjs';
import { defineGenerator, type EventInit } from 'threadkeeper/plugin';
import { closeGenerators, runGenerator } from '../support/generator-rig.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/observable memory');
t.after.each(closeGenerators);

const BYTES_MAX = 4 << 20;

function heapBytes(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  return process.memoryUsage().heapUsed;
}

for (const overflow of ['wait', 'drop-newest', 'drop-oldest', 'fail']) {
  t(`with ${overflow}, half a million events and ten minutes stay within twice overflowBytesMax`, async () => {
    const values = new Subject<EventInit>();
    const generator = defineGenerator({ name: 'flood', restart: true, generate: () => values });
    const { pipelines, clock, status } = await runGenerator(generator, { overflow, overflowBytesMax: BYTES_MAX });
    await pipelines.pause('p');
    const before = heapBytes();
    for (let minute = 0; minute < 10; minute += 1) {
      for (let price = 0; price < 50_000; price += 1) values.next({ type: 'price', data: { minute, price } });
      await clock.advance(60_000);
    }
    const grown = heapBytes() - before;
    assert.ok(status().waiting >= 1024, 'the buffer is full');
    assert.ok(grown < 2 * BYTES_MAX, `${grown} bytes`);
  });
}

t.run();
