/** `threadkeeper start --kafka-port`: the ready line, the status, a client, and a port that is taken. */

import { apis } from '../../core/events/kafka/apis.ts';
import { KafkaClient } from '../support/kafka-client.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/kafka port');

const directory = makeTemporaryDirectory('kafka-port');
t.after(() => directory.remove());

const cwd = directory.path;
const ONE = ['--in-memory', '--client-port', '0', '--replicas', '1'];

t('the port is in the ready line and in the status, and nobody else can start on it', async () => {
  const running = await startThreadkeeper([...ONE, '--kafka-port', '0'], { cwd });
  const [, port = ''] = / kafkaPorts=(\d+)$/m.exec(running.stdout) ?? [];
  const { stdout } = await typeCommand(['status', '--client-port', String(running.clientPorts[0])]);
  const [head = '', first = ''] = stdout.slice(stdout.search(/^replica +role/m)).split('\n');
  assert.match(head, /^replica +role +port +kafka +zxid/);
  assert.is(first.split(/ {2,}/)[3], port);
  const client = await KafkaClient.connect(`127.0.0.1:${port}`);
  const { brokers } = await client.ask(apis.metadata, 9, { topics: [] });
  await client.close();
  assert.equal(
    brokers.map((broker) => [broker.nodeId, String(broker.port)]),
    [[1, port]],
  );
  const { exitCode, stderr } = await typeCommand(['start', ...ONE, '--kafka-port', port], { cwd });
  assert.is(exitCode, 2);
  assert.match(stderr, /ensemble\.kafkaPort.*in use/s);
  await running.kill9();
});

t.run();
