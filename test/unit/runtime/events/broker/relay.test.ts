/** Requests on their way from a broker to the controller, over a real link. */

import { apis } from '../../../../../core/events/kafka/apis.ts';
import { decodeRequestHeader, encodeRequest } from '../../../../../core/events/kafka/frames.ts';
import { ControllerRelay, type RelayedState, serveRelayed } from '../../../../../runtime/events/broker/relay.ts';
import {
  type KafkaRequest,
  RefusedRequestError,
  type RequestContext,
  type ServeRequest,
} from '../../../../../runtime/events/shared/api-handlers.ts';
import { makeLinkPorts } from '../../../../../runtime/kit/bus/link-ports.ts';
import { openPortLink } from '../../../../../runtime/kit/bus/port-link.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('kafka/relay');

let close = (): void => undefined;
t.after.each(() => close());

function relayTo(serve: ServeRequest, states: RelayedState[] = []): ControllerRelay {
  const { port1, port2 } = makeLinkPorts();
  const [near, far] = [openPortLink(port1), openPortLink(port2)];
  close = () => {
    near.close();
    far.close();
  };
  serveRelayed(far, { broker: 3, serve, onState: (state) => states.push(state), onDown: () => undefined });
  return new ControllerRelay(near);
}

function request(): KafkaRequest {
  // In the middle of a larger chunk, as from a socket.
  const frame = encodeRequest(apis.listGroups, { version: 1, correlationId: 5, clientId: 'me' }, {});
  const bytes = Buffer.concat([Buffer.alloc(3), frame, Buffer.alloc(2)]);
  const [start, end] = [3, 3 + frame.length];
  return { header: decodeRequestHeader(bytes, start, end), bytes, start, end };
}

function contextOf(signal: AbortSignal): RequestContext {
  return { clientId: 'me', principal: 'ann', clientHost: '10.0.0.7', broker: 3, brokerHost: '10.0.0.1', signal };
}

t('frames, and who sent them, arrive as they were; so do answers', async () => {
  const answer = Buffer.from('answer');
  const relay = relayTo(({ header, bytes, start, end }, { signal, ...client }) => {
    assert.equal(client, {
      ...client,
      clientId: 'me',
      principal: 'ann',
      clientHost: '10.0.0.7',
      broker: 3,
      brokerHost: '10.0.0.1',
    });
    assert.equal([header.key, header.correlationId, end - start, signal.aborted], [16, 5, 12, false]);
    assert.is(decodeRequestHeader(bytes, start, end).clientId, 'me');
    return answer;
  });
  const { signal } = new AbortController();
  assert.equal(await relay.serve(request(), contextOf(signal)), answer);
});

t('no answer, a refusal and a failure are told apart', async () => {
  const outcomes: (() => null)[] = [
    () => null,
    () => {
      throw new RefusedRequestError('refused');
    },
    () => {
      throw new TypeError('a bug');
    },
  ];
  const relay = relayTo(async () => outcomes.shift()?.() ?? null);
  const context = contextOf(new AbortController().signal);
  assert.is(await relay.serve(request(), context), null);
  assert.match((await assert.rejects(relay.serve(request(), context), RefusedRequestError)).message, 'refused');
  assert.match((await assert.rejects(relay.serve(request(), context), Error)).message, 'TypeError: a bug');
});

t('the controller learns that a client has gone, and a broker that the controller has', async () => {
  const aborted: boolean[] = [];
  const relay = relayTo(
    (_request, { signal }) =>
      new Promise((resolve) => {
        signal.addEventListener('abort', () => {
          aborted.push(true);
          resolve(null);
        });
      }),
  );
  const gone = new AbortController();
  const asked = relay.serve(request(), contextOf(gone.signal));
  const waiting = relay.serve(request(), contextOf(new AbortController().signal));
  gone.abort();
  assert.is(await asked, null);
  await eventually(() => aborted.length === 1);
  close();
  await assert.rejects(waiting, RefusedRequestError);
});

t('the controller learns where the broker listens, or why it does not', async () => {
  const states: RelayedState[] = [];
  const relay = relayTo(() => null, states);
  relay.reportState({ port: null, problem: 'the port is taken' });
  relay.reportState({ port: 9092, problem: null });
  await eventually(() => states.length === 2);
  assert.equal(states, [
    { port: null, problem: 'the port is taken' },
    { port: 9092, problem: null },
  ]);
});

t.run();
