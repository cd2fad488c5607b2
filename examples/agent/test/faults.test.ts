/**
 * 200 turns with tool results of 50 KB, on real processes, through deploys, a rename, kills, a lost disk, a 429 and an erase.
 * SEED sets the order of the faults, and where in a round each strikes. VERBOSE=1 shows the servers' logs.
 */

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { EventSource } from 'eventsource';
import type { TimelineEntry } from 'threadkeeper';
import type { Turn } from '../chat.ts';
import { gate, Service, until } from './service.ts';

const { SEED = '1' } = process.env;
const ROUNDS = 20;
/** Six are of one tenant, so that its limit holds work back. */
const CHATS = Array.from({ length: 10 }, (_, n) => ({ tenant: n < 6 ? 'acme' : `free-${n % 2}`, chat: `chat-${n}` }));
const ERASED = 'tenant-that-leaves';

const service = new Service({ backup: { to: 'backup', leaseMs: 3000 } });
const { model } = service;
const data = join(service.folder, 'data');
const readers = new Set<EventSource>();
after(async () => {
  for (const reader of readers) reader.close();
  await service.close();
});

const random = (what: string, below: number) =>
  createHash('sha256').update(`${SEED} ${what}`).digest().readUInt32BE() % below;

interface Fault {
  /** Runs before its round. */
  prepare?(): unknown;
  /** Runs in the middle of the round's answers. */
  strike?(): unknown;
  /** It may lose an answer whose reader has ended. The model then gives another one, which only a reload shows. */
  readonly losesAnswers?: true;
}

const deploy: Fault = { prepare: () => service.start(), strike: () => service.end('SIGTERM') };

const FAULTS: Record<string, Fault> = {
  deploy,
  rename: {
    ...deploy,
    prepare() {
      service.edit('chat.ts', "name: 'agent'", "name: 'assistant'");
      service.edit('.threadkeeperrc.json', '"agent"', '"assistant", "formerly": "agent"');
      return service.start();
    },
  },
  kill: { strike: () => service.end('SIGKILL').then(() => service.start()) },
  'kill beside a second process': { ...deploy, strike: () => service.end('SIGKILL') },
  'lost disk': {
    losesAnswers: true,
    // A restore loses the last second, so only what the backup has counts as finished.
    async prepare() {
      const nowMs = Date.now();
      await until(async () => (await service.admin('runtime.status')).backup.safeAtMs > nowMs);
    },
    async strike() {
      await service.end('SIGKILL');
      rmSync(data, { recursive: true });
      await service.start();
      await until(() => [...readers].every(({ readyState }) => readyState !== EventSource.CONNECTING));
    },
  },
  'status 429': {
    prepare() {
      const refused = model.calls.length + random('refused call', 10);
      model.isOverloaded = (call) => call === model.calls[refused];
    },
  },
  erase: {
    async prepare() {
      await service.ask(ERASED, 'old', `search ${ERASED}`);
      await service.last(ERASED, 'old', 'answer');
      await service.ask(ERASED, 'waiting', `refund ${ERASED}`);
      await service.send(ERASED, 'PUT', '/chats/news/schedule', {
        cron: '*/5 * * * * *',
        timezone: 'UTC',
        question: ERASED,
      });
      await service.send(ERASED, 'PUT', '/documents/long', Array(1000).fill(ERASED));
      await until(() => model.callsFor(`Summarize: ${ERASED}`).length);
    },
    async strike() {
      await Promise.all([...'abcdefg'].map((chat) => service.ask(ERASED, chat, `search ${ERASED}`)));
      await service.send(ERASED, 'DELETE', '/account');
    },
  },
};

/** Follows a turn's stream like a browser, from process to process. */
function follow(tenant: string, path: string) {
  const seen = { text: '', isReady: false, isDone: false };
  const source = new EventSource(service.url + path, {
    async fetch(_url, init) {
      const response = await fetch(service.url + path, {
        ...init,
        headers: { ...init.headers, cookie: `tenant=${tenant}` },
      });
      // The first id shows that the server follows the key.
      const watch = new TransformStream<Uint8Array, Uint8Array>({
        transform(bytes, next) {
          seen.isReady ||= Buffer.from(bytes).includes('id: ');
          next.enqueue(bytes);
        },
      });
      return new Response(response.body?.pipeThrough(watch), response);
    },
  });
  readers.add(source);
  source.onmessage = (message) => {
    const { type, data } = JSON.parse(message.data);
    if (type === 'reset') seen.text = '';
    if (type === 'data') seen.text += data;
    seen.isDone = type === 'ended' && data === 'done';
  };
  return seen;
}

async function playRound(id: string, { prepare, strike, losesAnswers }: Fault): Promise<Turn[]> {
  await prepare?.();
  const turns = CHATS.map(({ tenant, chat }) => ({
    tenant,
    chat,
    question: `search ${chat}/${id}`,
    seen: follow(tenant, `/chats/${chat}/${id}/stream`),
  }));
  await until(() => turns.every(({ seen }) => seen.isReady));
  // One answer hangs halfway until the fault is over. The others are wherever it finds them.
  const held = turns[random(`held ${id}`, turns.length)];
  const { open, opened } = gate();
  model.pace = ({ question }, word) =>
    question === held?.question && word === 5 ? opened : strike && pause(random(question, 50));
  const askAll = () => Promise.all(turns.map(({ tenant, chat, question }) => service.ask(tenant, chat, question, id)));
  await askAll();
  if (strike) {
    await until(() => held?.seen.text);
    const ended = () => turns.filter(({ seen }) => seen.isDone);
    if (losesAnswers) await until(() => ended().length);
    await strike();
    if (losesAnswers) for (const turn of ended()) turn.seen = follow(turn.tenant, `/chats/${turn.chat}/${id}/stream`);
    await askAll();
  }
  open();
  const stored = [];
  for (const { tenant, chat, question, seen } of turns) {
    await until(() => seen.isDone && seen.text);
    const answer = await service.last(tenant, chat, 'answer');
    assert.ok(
      model.callsFor(question).some((call) => call.answer === answer),
      `the model never said: ${answer}`,
    );
    assert.match(answer, /\(50000 characters\)/);
    if (!strike) assert.equal(model.callsFor(question).filter((call) => !model.isOverloaded(call)).length, 2);
    await until(() => seen.isDone && seen.text === answer).catch(() =>
      assert.fail(`read ${JSON.stringify(seen)}, stored ${answer}`),
    );
    stored.push({ id, question, answer });
  }
  for (const reader of readers) reader.close();
  return stored;
}

test(`every answer is whole and stored once, and its reader ends with the same text (SEED=${SEED})`, async () => {
  const plan = Array.from({ length: ROUNDS }, (_, n) => Object.keys(FAULTS)[n] ?? `calm ${n}`);
  plan.sort((a, b) => random(a, 1e9) - random(b, 1e9));
  await service.start();
  const rounds: Turn[][] = [];
  for (const name of plan) {
    console.log(`round ${rounds.length}: ${name}`);
    rounds.push(await playRound(`${rounds.length}`.padStart(2, '0'), FAULTS[name] ?? {}));
  }

  for (const [n, { tenant, chat }] of CHATS.entries()) {
    assert.deepEqual(
      await service.turns(tenant, chat),
      rounds.map((turns) => turns[n]),
    );
    // An answer that is stored twice would only overwrite its entry, but the timeline has each commit.
    const timeline: TimelineEntry[] = await service.admin('runtime.timeline', { key: `${tenant}/${chat}`, limit: 200 });
    assert.equal(timeline.filter(({ event }) => event.type === 'updated').length, ROUNDS);
  }
  assert.deepEqual(await service.admin('runtime.countStates', { pipeline: 'assistant', by: 'status' }), { done: 200 });
  assert.deepEqual(await service.admin('runtime.deadLetters'), []);

  const refused = model.calls.find(model.isOverloaded);
  const retried = refused && model.callsFor(refused.question).find(({ atMs }) => atMs > refused.atMs);
  assert.ok(retried && retried.atMs - refused.atMs > 990, 'the retry waits for Retry-After');

  await service.end('SIGTERM');
  const files = readdirSync(data, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const having = (text: string) =>
    files.map((file) => join(file.parentPath, file.name)).filter((path) => readFileSync(path).includes(text));
  assert.notDeepEqual(having('acme'), []);
  assert.deepEqual(having(ERASED), []);
});
