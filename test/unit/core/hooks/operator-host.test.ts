import { type CloudEvent, completeEvent } from '../../../../core/events/envelope/envelope.ts';
import { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import type { Operator, OperatorOutput } from '../../../../core/hooks/operator.ts';
import { type CompleteOutput, OperatorError, OUTPUTS_MAX } from '../../../../core/hooks/operator-host.ts';
import { hostOf } from '../../../../runtime/streams/operators/links.ts';
import { assert, suite } from '../../../support/suite.ts';

const chain = suite('hooks/operator-host');

const DEFAULTS = { id: 'given', source: '/chain', time: '2024-01-01T00:00:00Z' };

/** Operators one behind the other, and a state for them. */
function made(...operators: readonly Operator[]) {
  const links = operators.map((operator, index) => ({ name: `op${index + 1}`, plugin: 'test', operator }));
  const state = new PartitionState(
    0,
    links.map(({ name }) => name),
  );
  return { operators: hostOf(links, { complete: (event) => completeEvent(event, DEFAULTS) }), state };
}

function event(id: string, more: Partial<CloudEvent> = {}): CloudEvent {
  return { specversion: '1.0', id, source: '/s', type: 't', ...more };
}

function told(outputs: readonly CompleteOutput[]): readonly string[] {
  return outputs.map(({ event: { id }, topic }) => (topic === null ? id : `${id} → ${topic}`));
}

/** Each event twice, as `1a` and `1b`; the second one also goes to a topic. */
const twice: Operator = {
  apply: (one) => [
    { event: { ...one, id: `${one.id}a` }, topic: null },
    { event: { ...one, id: `${one.id}b` }, topic: 'side' },
    { event: { ...one, id: `${one.id}b` }, topic: null },
  ],
};

/** Counts what it is given, and throws at the events with this id. */
function counting(bad: string): Operator {
  return {
    apply(one, { state }) {
      state.put('count', Number(state.get('count') ?? 0) + 1);
      if (one.id === bad) throw new Error('no such unit');
      return [{ event: one, topic: null }];
    },
  };
}

chain('outputs come depth first: all of the first before any of the second', () => {
  const { operators, state } = made(twice, twice);
  assert.equal(told(operators.apply(event('1'), state, 0)), [
    '1aa',
    '1ab → side',
    '1ab',
    '1b → side',
    '1ba',
    '1bb → side',
    '1bb',
  ]);
});

chain('an operator that throws undoes what the event changed in all of them, and is named', () => {
  const { operators, state } = made(counting(''), twice, counting('2b'));
  assert.equal(told(operators.apply(event('1'), state, 0)), ['1a', '1b → side', '1b']);
  const error = assert.throws(() => operators.apply(event('2'), state, 0));
  assert.ok(error instanceof OperatorError);
  assert.equal([error.operator, error.plugin, error.message], ['op3', 'test', 'no such unit']);
  assert.equal(
    state.tables.map((table) => table.get('count')),
    [1, undefined, 2],
  );
});

chain('a generator function is an operator, and the one that throws late is named, not the one before it', () => {
  const lazy: Operator = {
    *apply(one) {
      yield { event: one, topic: null };
      throw new Error('late');
    },
  };
  const { operators, state } = made(counting(''), lazy, counting(''));
  const error = assert.throws(() => operators.apply(event('1'), state, 0));
  assert.ok(error instanceof OperatorError);
  assert.equal([error.operator, error.message], ['op2', 'late']);
  assert.is(state.changedKeys, 0);
});

chain('what is no event, no list, or too much fails that event, by the name of who made it', () => {
  const endless: Operator = {
    *apply(one) {
      for (;;) yield { event: one, topic: 'side' };
    },
  };
  const promising = { apply: () => Promise.resolve([]) } as unknown as Operator;
  const wrong: Operator = { apply: () => [{ event: { type: '' }, topic: null }] };
  for (const [operator, message] of [
    [endless, new RegExp(`more than ${OUTPUTS_MAX} events`)],
    [promising, /not a function|not iterable/],
    [wrong, /type: expected a non-empty string/],
  ] as const) {
    const { operators, state } = made(operator);
    const error = assert.throws(() => operators.apply(event('1'), state, 0));
    assert.ok(error instanceof OperatorError);
    assert.match(error.message, message);
  }
});

chain('an operator that says it is stateless may keep nothing', () => {
  const link = { name: 'op1', plugin: 'test', operator: counting(''), isStateless: true };
  const operators = hostOf([link], { complete: (one) => completeEvent(one, DEFAULTS) });
  const state = new PartitionState(0, ['op1']);
  assert.throws(() => operators.apply(event('1'), state, 0), /"count": this operator is declared stateless/);
});

chain('what is made of an event is in its trace, unless it brings its own', () => {
  const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
  const own = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203332-01';
  const fresh: Operator = {
    apply: () => [
      { event: { type: 'a' }, topic: null },
      { event: { type: 'b', traceparent: own }, topic: null },
    ],
  };
  const { operators, state } = made(fresh);
  const outputs = operators.apply(event('1', { traceparent }), state, 0);
  assert.equal(
    outputs.map(({ event }) => event.traceparent),
    [traceparent, own],
  );
});

chain('what a tick brings forth goes through the operators behind it, and through no other', () => {
  const ticking: Operator = {
    apply: (one): OperatorOutput[] => [{ event: one, topic: null }],
    tick: ({ nowMs }) => [{ event: { type: 'due', id: `at ${nowMs}` }, topic: null }],
  };
  const { operators, state } = made(twice, ticking, counting(''));
  assert.ok(operators.ticks);
  assert.equal(told(operators.tick(state, 5)), ['at 5']);
  assert.is(state.tables[2]?.get('count'), 1);
  assert.not(made(twice).operators.ticks);
});

chain.run();
