/** The `kafka` propagator against Apache Kafka with its authorizer: the least rights, rights that come and go, and refused records. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Acl, Admin, Producer } from '@platformatic/kafka';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { formatStatus } from '../../runtime/cli/status.ts';
import { withBench } from '../../runtime/testing/propagator-checks.ts';
import { type ApacheKafka, SHORT_SESSION, startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { moveIn } from '../support/move-topic.ts';
import { testPlugin } from '../support/pipelines.ts';
import { resetScript, script } from '../support/plugins/scripted-handler.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const acls = suite('interop/kafka with ACLs');

const NEVER = new AbortController().signal;
const RESOURCES = { topic: 2, group: 3, transactionalId: 5 } as const;
const OPERATIONS = { read: 3, write: 4, create: 5, describeConfigs: 10 } as const;
const [LITERAL, PREFIXED, ALLOW] = [3, 4, 3] as const;

let broker: ApacheKafka;
let admin: Admin;
let runtime: Runtime | null = null;
const lines: string[] = [];
const { error: tell } = console;

function right(operation: keyof typeof OPERATIONS, resource: keyof typeof RESOURCES, name: string): Acl {
  return {
    resourceType: RESOURCES[resource],
    resourceName: name.replace('*', ''),
    resourcePatternType: name.endsWith('*') ? PREFIXED : LITERAL,
    principal: 'User:ada',
    host: '*',
    operation: OPERATIONS[operation],
    permissionType: ALLOW,
  };
}

const grant = (...creations: Acl[]) => admin.createAcls({ creations });

/** Waits until the broker has applied it. */
async function withdraw(filter: Acl): Promise<void> {
  await admin.deleteAcls({ filters: [filter] });
  await eventually(async () => (await admin.describeAcls({ filter })).length === 0);
}

const COMMITS = 'threadkeeper.commits';
const event = (id: string) => ({ specversion: '1.0', id, source: '/t', type: 't', partitionkey: id }) as const;
const status = () => JSON.stringify(runtime?.pipelines.status());

function propagator(username = 'ada', more: object = {}) {
  const sasl = { mechanism: 'PLAIN', username, password: username };
  return { use: 'kafka', options: { brokers: broker.address, sasl, ...more } };
}

/** A pipeline whose user may read and write its topic, and nothing else. */
async function begin(topic: string): Promise<Runtime> {
  await grant(right('read', 'topic', topic), right('write', 'topic', topic), right('read', 'group', topic));
  await admin.createTopics({ topics: [topic], partitions: 2 });
  await eventually(async () => (await admin.listTopics()).includes(topic));
  const handler = { use: testPlugin('scripted-handler'), threads: 0 };
  const pipelines = [{ name: topic, topic, propagator: propagator(), handler }];
  const config = { ensemble: { inMemory: true, clientPort: 0, replicas: 1 }, pipelines };
  runtime = await start({ config });
  await runtime.publish(topic, [event('first')]);
  await eventually(() => script.calls.includes('first'));
  return runtime;
}

/** An unsigned token, which the test's broker accepts. */
function writeToken(directory: string, user: string): string {
  const file = join(directory, 'token');
  const parts = [{ alg: 'none' }, { sub: user, exp: Math.floor(Date.now() / 1000) + 3600 }];
  writeFileSync(file, `${parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')}.\n`);
  return file;
}

acls.before(async () => {
  console.error = (line: string) => void lines.push(line);
  const config = {
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    ...SHORT_SESSION,
    'sasl.enabled.mechanisms': 'PLAIN,OAUTHBEARER',
    'listener.name.clients.oauthbearer.sasl.jaas.config':
      'org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";',
    'super.users': 'User:broker;User:ANONYMOUS',
  };
  broker = await startApacheKafka({ users: { ada: 'ada' }, config });
  const sasl = { mechanism: 'PLAIN', username: 'broker', password: 'broker' } as const;
  admin = new Admin({ clientId: 'admin', bootstrapBrokers: [broker.address], sasl });
  await admin.createTopics({ topics: [COMMITS], configs: [{ name: 'cleanup.policy', value: 'compact' }] });
  await grant(right('write', 'transactionalId', 'threadkeeper-*'));
  await grant(right('read', 'topic', COMMITS), right('write', 'topic', COMMITS));
});
acls.before.each(() => {
  resetScript();
  lines.length = 0;
});
acls.after.each(async () => {
  await runtime?.close();
  runtime = null;
});
acls.after(async () => {
  console.error = tell;
  await admin.close();
  await broker.stop();
});

acls('a handler emits with the least rights, and its events wait while it may not write', async () => {
  const one = await begin('emitting');
  script.act = ({ id }) => (id.endsWith('!') ? {} : { events: [{ topic: 'emitting', event: event(`${id}!`) }] });
  await one.publish('emitting', [event('a')]);
  await eventually(() => script.calls.includes('a!'));
  await withdraw(right('write', 'transactionalId', 'threadkeeper-*'));
  await one.publish('emitting', [event('b')]);
  await eventually(() => lines.some((line) => line.includes('TRANSACTIONAL_ID_AUTHORIZATION_FAILED')));
  await eventually(() => /TRANSACTIONAL_ID_AUTH/.test(one.pipelines.status().pipelines[0]?.stall?.detail ?? ''));
  await grant(right('write', 'transactionalId', 'threadkeeper-*'));
  await eventually(() => script.calls.includes('b!'));
  assert.equal(script.calls, ['first', 'a', 'a!', 'b', 'b!']);
});

acls('emitted events wait while their user may not write the copies of commits, and status says why', async () => {
  await withdraw(right('write', 'topic', COMMITS));
  const one = await begin('uncopied');
  script.act = ({ id }) => (id === 'a' ? { events: [{ topic: 'uncopied', event: event('a!') }] } : {});
  await one.publish('uncopied', [event('a')]);
  const cause = /cannot be copied to topic threadkeeper\.commits .*TOPIC_AUTHORIZATION_FAILED/;
  await eventually(async () => cause.test(formatStatus(await one.status())));
  assert.equal(script.calls, ['first', 'a']);
  await grant(right('write', 'topic', COMMITS));
  await eventually(() => script.calls.includes('a!'));
});

acls('a pipeline starts with a warning if the ACLs hide the configs of its state topic', async () => {
  await admin.createTopics({ topics: ['hidden.state'] });
  await grant(right('read', 'topic', 'hidden.state'), right('write', 'topic', 'hidden.state'));
  await begin('hidden');
  await eventually(() => lines.some((line) => /hidden\.state: cannot check.*DescribeConfigs/.test(line)));
});

acls('status says why a publisher waits', async () => {
  const one = await begin('unwritable');
  await withdraw(right('write', 'topic', 'unwritable'));
  const published = one.publish('unwritable', [event('a')]);
  const cause = /^topic unwritable cannot be written: .*TOPIC_AUTHORIZATION_FAILED/m;
  await eventually(async () => cause.test(formatStatus(await one.status())), { everyMs: 100 });
  await grant(right('write', 'topic', 'unwritable'));
  await published;
  await eventually(() => script.calls.includes('a') && !status().includes('AUTHORIZATION_FAILED'));
});

acls('status says why a pipeline may not read, and it resumes when it may', async () => {
  const one = await begin('denied');
  for (const resource of ['topic', 'group'] as const) {
    await withdraw(right('read', resource, 'denied'));
    await eventually(() => status().includes(`${resource.toUpperCase()}_AUTHORIZATION_FAILED`));
    await one.publish('denied', [event(resource)]);
    await grant(right('read', resource, 'denied'));
    await eventually(() => script.calls.includes(resource) && !status().includes('AUTHORIZATION_FAILED'));
  }
  assert.equal(script.calls, ['first', 'topic', 'group']);
});

acls('a topic that is created again is read from its start', async () => {
  const one = await begin('again');
  await one.publish('again', ['a', 'b', 'c', 'd'].map(event));
  await eventually(() => script.calls.length === 5);
  await admin.deleteTopics({ topics: ['again'] });
  await admin.createTopics({ topics: ['again'], partitions: 2 });
  await one.publish('again', ['e', 'f', 'g', 'h'].map(event));
  await eventually(() => script.calls.length >= 9);
  assert.equal(script.calls.slice(5).sort(), ['e', 'f', 'g', 'h']);
});

acls(
  'transactions are recorded under the new id of a topic that is created again, also with fewer partitions',
  async () => {
    const one = await begin('recorded');
    script.act = ({ id }) => (id.endsWith('!') ? {} : { events: [{ topic: 'recorded', event: event(`${id}!`) }] });
    let count = 0;
    const emit = async (): Promise<void> => {
      const ids = [...'abcdef'].map((key) => `${key}${count}`);
      count += 1;
      await one.publish('recorded', ids.map(event));
      await eventually(() => ids.every((id) => script.calls.includes(`${id}!`)));
    };
    const directory = async (): Promise<string> => {
      const { id, topics } = await admin.metadata({ topics: ['recorded'], forceUpdate: true });
      return `/threadkeeper/brokers/${id}/${topics.get('recorded')?.id}/transactions`;
    };
    const client = one.client();
    await emit();
    const old = await directory();
    assert.is((await client.getChildren(old)).children.length, 1);
    await admin.deleteTopics({ topics: ['recorded'] });
    await admin.createTopics({ topics: ['recorded'], partitions: 1 });
    await emit();
    assert.is((await client.getChildren(await directory())).children.length, 1);
    assert.equal((await client.getChildren(old)).children, []);
  },
);

acls('a record that is refused for good holds up no other, and none is stored twice', async () => {
  const compacted = propagator('broker', { partitions: 2, settings: { 'cleanup.policy': 'compact' } });
  await withBench(compacted, async ({ open }) => {
    const topic = await open();
    const keyless = { specversion: '1.0', id: 'keyless', source: '/t', type: 't' } as const;
    const events = [...['a', 'b', 'c'].map(event), keyless, ...['d', 'e', 'f'].map(event)];
    const failure = await topic.publish(events, NEVER).catch((error) => error);
    assert.equal(failure.refused, [keyless]);
    assert.match(topic.faultOf?.(keyless) ?? '', /INVALID_RECORD/);
    await assert.rejects(Promise.resolve(topic.prepare?.([event('x'), { ...keyless }], NEVER)), /INVALID_RECORD/);
    await topic.publish([event('g')], NEVER);
    const ids: string[] = [];
    for await (const piece of topic.scan?.(NEVER) ?? []) ids.push(...piece.map(({ id }) => id));
    assert.equal(ids.sort(), [...'abcdefg']);
  });
});

const mayOnLetters = (topic: string, ...operations: (keyof typeof OPERATIONS)[]) =>
  operations.map((operation) => right(operation, 'topic', `${topic}.dead-letters`));

/** Publishes an event that fails, and checks that only its key waits until the user has these rights. */
async function assertKeyWaitsFor(rights: readonly Acl[], one: Runtime, topic: string): Promise<void> {
  resetScript();
  script.act = ({ id }) => {
    if (id === 'bad') throw Object.assign(new Error('no good'), { retryable: false });
    return { events: id === 'other' ? [{ topic, event: event('emitted') }] : [] };
  };
  await one.publish(topic, [
    { ...event('bad'), partitionkey: 'k' },
    { ...event('good'), partitionkey: 'k' },
  ]);
  const finding = async () => (await one.status()).findings?.find(({ code }) => code === 'letters-wait')?.detail ?? '';
  assert.match(
    await eventually(finding, { everyMs: 100 }),
    new RegExp(`${topic}\\.dead-letters.*TOPIC_AUTHORIZATION_FAILED`),
  );
  await one.publish(topic, [event('other')]);
  await eventually(() => script.calls.includes('emitted'));
  await grant(...rights);
  await eventually(async () => script.calls.includes('good') && (await finding()) === '', { everyMs: 100 });
  assert.equal(script.calls, ['bad', 'other', 'emitted', 'good']);
}

acls('a failed event holds only its key, until the pipeline may create its dead-letter topic', async () => {
  const one = await begin('letters');
  await assertKeyWaitsFor(mayOnLetters('letters', 'read', 'write', 'create'), one, 'letters');
  assert.is((await one.deadLetters('letters')).length, 1);
});

acls('a failed event holds only its key, while the pipeline may not write or see its dead-letter topic', async () => {
  await admin.createTopics({ topics: ['locked.dead-letters'], configs: [{ name: 'retention.ms', value: '-1' }] });
  await grant(...mayOnLetters('locked', 'read'));
  const one = await begin('locked');
  await assertKeyWaitsFor(mayOnLetters('locked', 'write'), one, 'locked');
  await eventually(async () => (await one.deadLetters('locked')).length === 1);
  const rights = mayOnLetters('locked', 'read', 'write');
  for (const each of rights) await withdraw(each);
  await assertKeyWaitsFor(rights, one, 'locked');
  assert.is((await one.deadLetters('locked')).length, 2);
});

acls('every codec is read as Java writes it', async () => {
  // The broker compresses what it stores with the codec of the topic.
  for (const codec of ['gzip', 'snappy', 'lz4', 'zstd']) {
    const options = { compression: codec === 'gzip' ? 'zstd' : 'none', settings: { 'compression.type': codec } };
    await withBench(propagator('broker', options), async ({ open }) => {
      const topic = await open();
      const data = codec.repeat(30_000);
      await topic.publish([{ ...event('a'), data }], NEVER);
      assert.is((await topic.subscribe(codec).pull(1))?.[0]?.event.data, data);
    });
  }
});

acls('OAUTHBEARER logs in with the token in a file', async () => {
  const directory = makeTemporaryDirectory('token');
  const tokenFile = writeToken(directory.path, 'broker');
  await withBench(propagator('', { sasl: { mechanism: 'OAUTHBEARER', tokenFile } }), async ({ open }) => {
    const topic = await open();
    await topic.publish([event('a')], NEVER);
    assert.is((await topic.subscribe('token').pull(1))?.[0]?.event.id, 'a');
  });
  directory.remove();
});

acls('a move logs in with OAUTHBEARER, needs only the listed rights, and reads what Java has compressed', async () => {
  const operations = ['read', 'write', 'create', 'describeConfigs'] as const;
  await grant(...operations.map((operation) => right(operation, 'topic', 'moved-*')));
  const one = await begin('mover');
  const directory = makeTemporaryDirectory('token');
  const addressOf = (topic: string) =>
    `kafka://${broker.address}/${topic}?tokenFile=${writeToken(directory.path, 'ada')}`;
  const sasl = { mechanism: 'PLAIN', username: 'broker', password: 'broker' } as const;
  const producer = new Producer({ clientId: 'other', bootstrapBrokers: [broker.address], sasl, retries: 30 });
  for (const codec of ['snappy', 'zstd']) {
    const topic = `moved-${codec}`;
    await admin.createTopics({ topics: [topic], configs: [{ name: 'compression.type', value: codec }] });
    await eventually(async () => (await admin.listTopics()).includes(topic));
    await producer.send({ messages: [{ topic, value: Buffer.from(codec.repeat(30_000)) }] });
    assert.is(await moveIn(one, topic, 'from', addressOf(topic)), 1);
  }
  assert.is(await moveIn(one, 'moved-zstd', 'to', addressOf('moved-back')), 1);
  await producer.close();
  directory.remove();
});

acls('a member still shares its partitions after the coordinator was killed', async () => {
  await withBench(propagator('broker', { partitions: 2, sessionTimeoutMs: 6000 }), async ({ open }) => {
    const first = (await open()).subscribe('rejoining');
    await first.joined?.();
    await broker.kill();
    await eventually(() => first.problem?.());
    await broker.restart();
    const second = (await open()).subscribe('rejoining');
    await eventually(() => first.assignments?.().size === 1 && second.assignments?.().size === 1);
    await second.close();
    await eventually(() => first.assignments?.().size === 2);
  });
});

acls.run();
