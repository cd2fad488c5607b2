/** `events move` to a broker whose coordinators are not ready. A second ensemble of ours is Kafka. */

import { Connection, ResponseError } from '@platformatic/kafka';
import { apis } from '../../core/events/kafka/apis.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/move coordinators');

const [LOADING, NOT_AVAILABLE, NOT_COORDINATOR, CONCURRENT] = [14, 15, 16, 51];
/** As often as the client tries by itself. */
const lasting = (code: number): number[] => new Array(4).fill(code);
/** By API: the errors that its next requests get. */
const errors = new Map<number, number[]>([
  [apis.findCoordinator.key, lasting(NOT_AVAILABLE)],
  [apis.initProducerId.key, [...lasting(NOT_COORDINATOR), ...lasting(LOADING)]],
  [apis.addPartitionsToTxn.key, lasting(CONCURRENT)],
  [apis.endTxn.key, lasting(LOADING)],
  [apis.offsetCommit.key, [...lasting(LOADING), ...lasting(NOT_COORDINATOR)]],
]);

const { send } = Connection.prototype;
t.before(() => {
  Connection.prototype.send = function (key, version, ...rest) {
    const code = errors.get(key)?.shift();
    if (code === undefined) return Reflect.apply(send, this, [key, version, ...rest]);
    const done = rest.at(-1) as (error: Error) => void;
    setImmediate(done, new ResponseError(key, version, { '/': [code, null] }, {}));
  };
});
t.after(() => {
  Connection.prototype.send = send;
});

t('a move waits at each step that needs a coordinator, and copies each event once', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true };
  const cluster = await start({ config: { ensemble: { ...ensemble, kafkaPort, registryPort: 0 } }, log() {} });
  const pipelines = [{ name: 'reader', topic: 'orders', handler: { use: 'log', threads: 0 } }];
  const app = await start({ config: { ensemble, propagator: 'log', pipelines }, log() {} });
  try {
    await app.publish('orders', [{ type: 'first' }, { type: 'second' }]);
    await eventually(() => app.pipelines.status().pipelines[0]?.handled === 2);
    const move = ['events', 'move', '--all', '--to', `kafka://127.0.0.1:${kafkaPort}`];
    const { exitCode, stdout, stderr } = await typeCommand([...move, '--client-port', `${app.clientPorts[0]}`]);
    assert.is(exitCode, 0, stderr);
    assert.match(stdout, /^orders +2 +2 +reader/m);
    assert.equal([...errors.values()].flat(), []);
  } finally {
    await app.close();
    await cluster.close();
  }
});

t.run();
