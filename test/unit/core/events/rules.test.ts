import type { CombineFields } from '../../../../core/events/contracts.ts';
import { Partitioner, partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { readYielded } from '../../../../core/events/envelope/yielded.ts';
import { applyFields, CombineError, mergeFields, parseObject } from '../../../../core/events/operators/combine.ts';
import { checkBatchResult } from '../../../../core/events/results/handler-result.ts';
import { assert, suite } from '../../../support/suite.ts';

const parseHandlerResult = (value: unknown) => checkBatchResult(value, [], () => {}).result;
const rules = suite('core/events/rules');

rules('a key always has the same partition, whatever happens in between', () => {
  const partitioner = new Partitioner(7);
  const first = partitioner.partitionOf('anna');
  for (let index = 0; index < 20; index += 1) partitioner.partitionOf(index % 2 === 0 ? null : `other-${index}`);
  assert.is(partitioner.partitionOf('anna'), first);
  assert.is(partitionOfKey('anna', 7), first);
});

rules('events without a key are spread evenly', () => {
  const partitioner = new Partitioner(3);
  assert.equal(
    [0, 1, 2, 3].map(() => partitioner.partitionOf(null)),
    [0, 1, 2, 0],
  );
});

rules('every key has a valid partition, and all partitions are used', () => {
  const used = new Set<number>();
  for (let index = 0; index < 1000; index += 1) used.add(partitionOfKey(`key-${index}`, 16));
  assert.equal(
    [...used].sort((a, b) => a - b),
    Array.from({ length: 16 }, (_, index) => index),
  );
});

const DELTA: CombineFields = {
  count: { by: 'sum', value: 1 },
  sum: { by: 'sum', value: 0.2 },
  mean: { by: 'ratio', of: ['sum', 'count'], decimals: 3 },
  min: { by: 'min', value: 0.2 },
  max: { by: 'max', value: 0.2 },
  last: { by: 'last', value: 'b' },
};

rules('applying two deltas equals applying their merger', () => {
  const other: CombineFields = { ...DELTA, sum: { by: 'sum', value: 0.1 }, min: { by: 'min', value: 0.1 } };
  const oneByOne = applyFields(applyFields({}, other), DELTA);
  assert.equal(applyFields({}, mergeFields(other, DELTA)), oneByOne);
  assert.equal(oneByOne, { count: 2, sum: 0.3, mean: 0.15, min: 0.1, max: 0.2, last: 'b' });
});

rules('a sum shows no rounding error, nor does the first that a znode gets', () => {
  const delta: CombineFields = { sum: { by: 'sum', value: 0.1 + 0.2 } };
  assert.equal(applyFields({}, delta), { sum: 0.3 });
  assert.equal(applyFields({ sum: 0.1 }, delta), { sum: 0.4 });
});

rules('fields that a delta does not name stay unchanged', () => {
  assert.equal(applyFields({ note: 'kept', count: 2 }, { count: { by: 'sum', value: 1 } }), { note: 'kept', count: 3 });
});

rules('arithmetic on a value that is not a number is refused', () => {
  assert.throws(() => applyFields({ count: 'three' }, { count: { by: 'sum', value: 1 } }), /field count holds "three"/);
  assert.throws(
    () => parseObject('not json'),
    (error: unknown) => error instanceof CombineError,
  );
  assert.throws(() => parseObject('[1]'), /JSON object/);
});

rules('a handler may return nothing, and any invalid result is an error that names the problem', () => {
  assert.equal(parseHandlerResult(undefined), {});
  assert.throws(() => parseHandlerResult({ events: 'text' }), /events: expected a list/);
  assert.throws(() => parseHandlerResult({ znodes: [{ type: 'put', path: '/a' }] }), /znodes\[0\]\.data/);
  assert.throws(() => parseHandlerResult({ znodes: [{ type: 'burn', path: '/a' }] }), /put, delete or combine/);
  assert.throws(
    () =>
      parseHandlerResult({
        znodes: [{ type: 'combine', path: '/a', fields: { n: { by: 'sum', value: Number.NaN } } }],
      }),
    /znodes\[0\]\.fields\.n\.value/,
  );
  assert.throws(() => parseHandlerResult({ events: [{ topic: 't', event: {} }] }), /event\.type/);
});

rules('effects need paths that ZooKeeper accepts', () => {
  for (const path of ['', '/', 'a', '/a/', '/a//b', '/a/./b', '/..', '/a\u0000']) {
    assert.throws(() => parseHandlerResult({ znodes: [{ type: 'delete', path }] }), /not a valid znode path/, path);
  }
  for (const path of ['/a', '/a/b c', '/a/...', '/ü']) parseHandlerResult({ znodes: [{ type: 'delete', path }] });
});

rules('a generator yields one event, a list, or a list with a checkpoint', () => {
  const event = { type: 'x' };
  assert.equal(readYielded(event), { values: [event], checkpoint: undefined, refused: null });
  assert.equal(readYielded([event, event]), { values: [event, event], checkpoint: undefined, refused: null });
  assert.equal(readYielded({ events: [event], checkpoint: 7 }), { values: [event], checkpoint: 7, refused: null });
  const told: string[] = [];
  const answered = readYielded({ events: [event], refused: (reason: string) => told.push(reason) });
  answered.refused?.('full');
  assert.equal([answered.values, answered.checkpoint, told], [[event], undefined, ['full']]);
  for (const odd of [
    null,
    5,
    { ...event, checkpoint: 7 },
    { events: [event], refused: 5 },
    { events: 5, checkpoint: 7 },
    { events: [event] },
  ]) {
    assert.equal(readYielded(odd), { values: [odd], checkpoint: undefined, refused: null });
  }
});

rules('a handler cannot write to reserved znodes', () => {
  for (const path of ['/threadkeeper', '/threadkeeper/pipelines/p']) {
    assert.throws(() => parseHandlerResult({ znodes: [{ type: 'put', path, data: '' }] }), /is reserved/);
  }
  const path = '/threadkeepers';
  assert.is(parseHandlerResult({ znodes: [{ type: 'put', path, data: '' }] }).znodes?.length, 1);
});

rules.run();
