import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { traceOf, withTraceOf } from '../../../../../core/events/envelope/trace-context.ts';
import { assert, suite } from '../../../../support/suite.ts';

const trace = suite('events/trace-context');

const PARENT = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01';

function caused(attributes: Readonly<Record<string, unknown>>): CloudEvent {
  return { specversion: '1.0', id: '1', source: '/s', type: 't', ...attributes };
}

trace('resulting events continue the trace of their cause', () => {
  const cause = caused({ traceparent: PARENT, tracestate: 'vendor=1' });
  assert.equal(withTraceOf(cause, { type: 'next' }), { type: 'next', traceparent: PARENT, tracestate: 'vendor=1' });
});

trace('an event with its own trace keeps it', () => {
  const own = { type: 'next', traceparent: PARENT.replace('4bf9', '0001') };
  assert.equal(withTraceOf(caused({ traceparent: PARENT }), own), own);
});

trace('an invalid trace is not copied', () => {
  for (const traceparent of [
    undefined,
    1,
    'x',
    PARENT.toUpperCase(),
    PARENT.replace(/^00/, 'ff'),
    PARENT.replace('4bf92f3577b34da6a3ce929d0e0e4736', '0'.repeat(32)),
    PARENT.replace('00f067aa0ba902b7', '0'.repeat(16)),
  ]) {
    assert.is(traceOf(caused({ traceparent })), null);
  }
});

trace('a tracestate that is too long is dropped, and the trace continues without it', () => {
  assert.equal(traceOf(caused({ traceparent: PARENT, tracestate: 'a'.repeat(513) })), { traceparent: PARENT });
});

trace.run();
