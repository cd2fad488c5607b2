/**
 * Several processes with one configuration over one ensemble, here in one: each has its own pipelines and sessions. What really dies is
 * in test/faults/processes.test.ts.
 */

import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { Processes } from '../../runtime/app/services/processes/processes.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import type { ObservableClient } from '../../runtime/client/index.ts';
import { clientZnodes } from '../../runtime/events/shared/client-znodes.ts';
import { SYSTEM_SEAMS } from '../../runtime/events/shared/seams.ts';
import { type Pipelines, startPipelines } from '../../runtime/pipelines/pipelines.ts';
import { eventually } from '../support/eventually.ts';
import { loadWithoutLog } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';

const shared = suite('scenario/shared generators');

let ensemble: TestEnsemble;
let members: Member[] = [];
let lines: string[] = [];

shared.before.each(async () => {
  lines = [];
  ensemble = await startTestEnsemble({ replicas: 1 });
});
shared.after.each(async () => {
  for (const { leave } of members) await leave();
  members = [];
  await ensemble.close();
});

interface Member {
  readonly name: string;
  readonly processes: Processes;
  readonly pipelines: Pipelines;
  /** The clients of its sessions among the others, the present one last. */
  readonly sessions: readonly ObservableClient[];
  readonly leave: () => Promise<void>;
}

type Seen = readonly { readonly by: string; readonly event: CloudEvent }[];

/** @param seen  what the topics accept, with the process that published it */
async function startMember(
  name: string,
  generators: Readonly<Record<string, unknown>>,
  seen: unknown[] = [],
): Promise<Member> {
  const sessions: ObservableClient[] = [];
  const connect = (): ObservableClient => {
    const client = ensemble.client();
    sessions.push(client);
    return client;
  };
  const log = { info: () => undefined, warn: (text: string) => void lines.push(`${name}: ${text}`) };
  const respond = async (): Promise<unknown> => pipelines.status().pipelines[0]?.generator;
  const processes = new Processes({ connect, name, respond, log: (_, text) => log.warn(text) });
  await processes.join(new AbortController().signal);
  const inline = {
    pipelines: Object.entries(generators).map(([topic, generator]) => ({ name: topic, topic, generator })),
  };
  const { config, directory } = await loadWithoutLog(inline);
  const pipelines = await startPipelines({
    config,
    directory,
    znodes: clientZnodes(() => ensemble.client()),
    seams: { ...SYSTEM_SEAMS, log },
    sharing: processes.names,
    onPublished: (_, events) => void seen.push(...events.map((event) => ({ by: name, event }))),
  });
  processes.share({ pipelines, liveConfig: { follow: async () => {} } });
  const leave = async (): Promise<void> => {
    await processes.leave();
    await pipelines.drain();
    await pipelines.close();
  };
  const member = { name: processes.names.process, processes, pipelines, sessions, leave };
  members.push(member);
  return member;
}

function running({ pipelines }: Member): readonly string[] {
  return pipelines.status().pipelines.flatMap(({ name, generator }) => (generator === 'running' ? name : []));
}

function numbersOf(seen: Seen): readonly number[] {
  return seen.map(({ event }) => Number(String(event.id).replace('1-', '')));
}

const LOAD = { use: 'load', options: { perSecond: 2000, count: 4000 } };

shared('generators spread over the processes, each in one, and a process that leaves hands its own over', async () => {
  const generators = Object.fromEntries(
    ['a', 'b', 'c', 'd'].map((name) => [name, { use: 'load', options: { perSecond: 10 } }]),
  );
  const [one, two] = [await startMember('one', generators), await startMember('two', generators)];
  await eventually(() => running(one).length === 2 && running(two).length === 2);
  assert.equal([...running(one), ...running(two)].sort(), ['a', 'b', 'c', 'd']);
  const standby = one.pipelines.status().pipelines.filter(({ generator }) => generator === 'standby');
  assert.is(standby.length, 2);
  await two.leave();
  await eventually(() => running(one).length === 4);
});

shared('a generator that moves goes on behind its last event: none is missing and none comes twice', async () => {
  const seen: { by: string; event: CloudEvent }[] = [];
  const one = await startMember('one', { numbers: LOAD }, seen);
  await eventually(() => seen.length > 500);
  const two = await startMember('two', { numbers: LOAD }, seen);
  await one.leave();
  await eventually(() => two.pipelines.status().pipelines[0]?.generator === 'ended');
  assert.equal(
    numbersOf(seen),
    Array.from({ length: 4000 }, (_, index) => index + 1),
  );
  assert.is(seen.at(-1)?.by, 'two');
});

shared('when a session expires, its generators go on, without a gap and in one process at a time', async () => {
  const seen: { by: string; event: CloudEvent }[] = [];
  const endless = { use: 'load', options: { perSecond: 2000 } };
  const one = await startMember('one', { numbers: endless }, seen);
  await eventually(() => seen.length > 500);
  const two = await startMember('two', { numbers: endless }, seen);
  await eventually(() => running(one).length + running(two).length === 1);
  const session = (running(one).length === 1 ? one : two).sessions.at(-1);
  assert.ok(session);
  await ensemble.expire(session);
  const before = seen.length;
  await eventually(() => seen.length > before + 2000);
  const numbers = new Set(numbersOf(seen));
  assert.is(Math.max(...numbers), numbers.size, 'none is missing');
  // The process joins again, so the generator may come back to it; but they never take turns event by event.
  const changes = seen.filter(({ by }, index) => index > 0 && by !== seen[index - 1]?.by).length;
  assert.ok(changes <= 4, `${changes} changes`);
});

shared('a pause holds in every process, also in one that starts later, until one of them resumes', async () => {
  const generators = { a: { use: 'interval', options: { everyMs: 50 } } };
  const [one, two] = [await startMember('one', generators), await startMember('two', generators)];
  const stateOf = ({ pipelines }: Member) => pipelines.status().pipelines[0]?.state;
  await one.pipelines.pause('a');
  await eventually(() => stateOf(two) === 'paused');
  const three = await startMember('three', generators);
  assert.is(stateOf(three), 'paused');
  await two.pipelines.resume('a');
  await eventually(() => [one, two, three].every((member) => stateOf(member) === 'running'));
});

shared('one process tells how all of them are, and names the one that does not answer', async () => {
  const generators = { a: { use: 'interval', options: { everyMs: 50 } } };
  const [one, two] = [await startMember('one', generators), await startMember('two', generators)];
  const states = async (): Promise<string> => {
    const [{ calls }, late] = [one.processes, AbortSignal.timeout(3000)];
    const replies = await Promise.all((await calls.list(late)).map((to) => calls.call(to, 'generator', null, late)));
    return replies
      .map((reply) => (reply.type === 'value' ? `${reply.process.name} ${reply.value}` : reply.problem))
      .join(', ');
  };
  // While the generator moves, neither runs it.
  await eventually(async () => /^one running, two standby$|^one standby, two running$/.test(await states()));
  const [client] = two.sessions;
  assert.ok(client);
  await ensemble.cut({ client });
  await eventually(async () => /^one \w+, process two does not respond$/.test(await states()));
  ensemble.heal();
});

shared('processes of the same name are told apart', async () => {
  const [one, two] = [await startMember('web', {}), await startMember('web', {})];
  assert.equal([one.name, two.name], ['web', 'web-2']);
});

shared.run();
