/**
 * Workflows through kills, deploys, cancels and retries. Callers start runs over HTTP, and repeat each request until it has a result. The process
 * is killed again and again, and comes back with the next version of the workflow (soaked-order.ts). The ledger of
 * executed steps then has to agree with what the callers got.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { connectRuntime } from 'threadkeeper/client';
import { retryRun, type WorkflowRun } from 'threadkeeper/workflow';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import type { Fate, LedgerLine } from './soaked-order.ts';

const FATES: readonly Fate[] = ['done', 'done', 'done', 'cancel', 'cancel', 'timeout', 'refused', 'retried'];
/** A commit takes longer over Kafka, so it needs more callers to be busy. */
const CALLERS_MAX = { log: 200, kafka: 800 };
/** Node.js responds with 408 if it was suspended while it read a request. */
const REPEATABLE = new Set([408, 429]);
/** A soak in which no run ends for so long is stuck. */
const STUCK_MS = 180_000;

export interface WorkflowsOptions {
  readonly runs: number;
  readonly kills: number;
  readonly seed: number;
  /** The address of Apache Kafka. Default: the event log. */
  readonly brokers?: string | undefined;
  /** Called after each kill, with the number of runs that have ended. */
  readonly onKill?: (ended: number) => void;
}

export interface Answer {
  readonly status: number;
  readonly body: string;
}

export interface WorkflowsReport {
  readonly faults: readonly string[];
  readonly counts: Readonly<Record<'done' | 'undone' | 'repeatedSteps', number>>;
}

export async function workflowsRun({ runs, kills, seed, brokers, onKill }: WorkflowsOptions): Promise<WorkflowsReport> {
  const random = seededChance(seed);
  const directory = makeTemporaryDirectory('workflows');
  const [port = 0, uiPort = 0] = await findFreePorts(2);
  const stop = new AbortController();
  const post = (key: string, type: string, data?: Fate) => postUntilAnswered(port, { key, type, data }, stop.signal);
  const orders = Array.from({ length: runs }, (_, n) => ({
    key: `${seed}-${n}`,
    fate: FATES[Math.floor(random() * FATES.length)] ?? 'done',
    pauseMs: random() * 400,
  }));
  const answers = new Map<string, Answer>();
  const faults: string[] = [];
  const callers = Math.min(CALLERS_MAX[brokers === undefined ? 'log' : 'kafka'], Math.ceil(runs / (kills + 1)));
  const inTurn = async (visit: (order: (typeof orders)[number]) => Promise<void>): Promise<void> => {
    const queue = orders.values();
    const caller = async () => {
      for (const order of queue) await visit(order);
    };
    await Promise.all(Array.from({ length: callers }, caller));
  };
  let server: ThreadkeeperProcess | undefined;
  const deploy = async (version: number): Promise<void> => {
    writeFileSync(join(directory.path, 'threadkeeper.json'), JSON.stringify(configOf([port, uiPort], seed, brokers)));
    server = await startThreadkeeper(['threadkeeper.json'], {
      cwd: directory.path,
      env: { ORDER_VERSION: String(version) },
    });
  };
  const untilAnswered = (count: number) =>
    untilCount(
      () => answers.size,
      count,
      () => server,
    );
  try {
    await deploy(1);
    void inTurn(async ({ key, fate, pauseMs }) => {
      const type = fate === 'cancel' ? 'cancelled' : 'approved';
      const second = fate === 'timeout' ? null : delay(pauseMs).then(() => post(key, type));
      const checked = second?.then(({ status, body }) => {
        if (status >= 400) process.stderr.write(`${key}: event ${type} got ${status} ${body}\n`);
      });
      const retried = fate === 'retried' && retryPacking(key, { uiPort, directory: directory.path }, stop.signal);
      const [answer] = await Promise.all([post(key, 'placed', fate), checked, retried]);
      answers.set(key, answer);
    });
    for (let kill = 1; kill <= kills; kill += 1) {
      await untilAnswered(((kill - 0.5) * runs) / (kills + 1));
      await delay(random() * 100);
      await server?.kill9();
      await deploy(kill + 1);
      onKill?.(answers.size);
    }
    await untilAnswered(runs);
    await inTurn(async ({ key, fate }) => {
      const [first, again] = [answers.get(key), await post(key, 'placed', fate)];
      if (again.body !== first?.body) faults.push(`${key} got ${first?.body}, and then ${again.body}`);
    });
    const ledger = () => readFileSync(join(directory.path, 'ledger'), 'utf8');
    const check = () => verdictOf(orders, withLoggedErrors(answers, server?.stderr ?? ''), ledger());
    // Emitted events and dead letters reach the ledger a little later.
    await eventually(() => check().faults.length === 0, { withinMs: 60_000 }).catch(() => {});
    const verdict = check();
    return { ...verdict, faults: [...faults, ...verdict.faults].slice(0, 20) };
  } finally {
    stop.abort();
    await server?.kill9();
    directory.remove();
  }
}

export async function untilCount(
  countOf: () => number,
  wanted: number,
  server: () => ThreadkeeperProcess | undefined,
): Promise<void> {
  for (let before = countOf(); before < wanted; before = countOf()) {
    await eventually(() => countOf() > before, { withinMs: STUCK_MS }).catch(() => {
      throw new Error(`stuck after ${before} runs:\n${server()?.stderr.slice(-4000)}`);
    });
  }
}

/** Waits until the child is held, fixes the cause, and retries it. A kill may interrupt any call. */
async function retryPacking(
  key: string,
  { uiPort, directory }: { uiPort: number; directory: string },
  signal: AbortSignal,
): Promise<void> {
  const isDone = async (): Promise<boolean> => {
    const remote = await connectRuntime(`http://127.0.0.1:${uiPort}`);
    try {
      const { status } = (await remote.stateOf<WorkflowRun>('packing', key)) ?? {};
      if (status !== 'held') return status === 'done';
      writeFileSync(join(directory, `fixed-${key}`), '');
      await retryRun(remote, 'packing', key);
      return false;
    } finally {
      await remote.close();
    }
  };
  while (!signal.aborted && !(await isDone().catch(() => false))) await delay(250);
}

function configOf([port, uiPort]: number[], seed: number, brokers: string | undefined) {
  const generator = { use: 'http', options: { port, reply: true, replyTimeoutMs: 5000 } };
  const handler = { use: 'soaked-order', threads: 2, deadLetter: { topic: 'letters' } };
  return {
    ensemble: { clientPort: 0, replicas: 1, dataDir: 'data', ui: { port: uiPort } },
    plugins: [new URL('./soaked-order.js', import.meta.url).href],
    propagator: {
      use: brokers === undefined ? 'log' : 'kafka',
      options: { partitions: 3, ...(brokers && { brokers, sessionTimeoutMs: 6000 }) },
    },
    pipelines: [
      { name: `orders-${seed}`, topic: `orders-${seed}`, generator, handler },
      { name: 'packing', topic: 'packing', handler: { use: 'packing', threads: 0 } },
      ...['shipped', 'letters'].map((name) => ({ name, topic: name, handler: { use: 'noting', threads: 0 } })),
    ],
  };
}

export async function postUntilAnswered(
  port: number,
  { key, type, data }: { key: string; type: string; data: unknown },
  signal: AbortSignal,
): Promise<Answer> {
  const body = JSON.stringify({
    specversion: '1.0',
    source: '/soak',
    id: `${key}/${type}`,
    type,
    partitionkey: key,
    data,
  });
  const request = { method: 'POST', headers: { 'content-type': 'application/cloudevents+json' }, body };
  while (!signal.aborted) {
    // A kill cuts the connection.
    const answer = await fetch(`http://127.0.0.1:${port}/`, request)
      .then(async (response) => ({ status: response.status, body: await response.text() }))
      .catch(() => null);
    if (answer !== null && answer.status < 500 && !REPEATABLE.has(answer.status)) return answer;
    await delay(250);
  }
  return { status: 0, body: '' };
}

export function verdictOf(
  orders: readonly { readonly key: string; readonly fate: Fate }[],
  answers: ReadonlyMap<string, Answer>,
  ledger: string,
): WorkflowsReport {
  const byKey = new Map<string, LedgerLine[]>();
  for (const text of ledger.split('\n').slice(0, -1)) {
    const line: LedgerLine = JSON.parse(text);
    byKey.set(line.key, [...(byKey.get(line.key) ?? []), line]);
  }
  const counts = { done: 0, undone: 0, repeatedSteps: 0 };
  const faults = orders.flatMap(({ key, fate }) => {
    const [lines, answer = { status: 0, body: '' }] = [byKey.get(key) ?? [], answers.get(key)];
    const ending = answer.status === 200 ? 'done' : 'undone';
    const steps = lines.filter(({ what }) => isStep(what));
    counts[ending] += 1;
    counts.repeatedSteps += steps.length - new Set(steps.map(({ what }) => what)).size;
    const expected = {
      done: /"ship"/,
      cancel: /was cancelled/,
      timeout: /not approved/,
      refused: /refused/,
      retried: /"ship"/,
    }[fate];
    const found = [...stepFaults(lines), ...endFaults(lines, ending, answer)];
    if (!expected.test(answer.body) || (fate === 'done' || fate === 'retried') !== (ending === 'done'))
      found.push(`should end as ${fate}`);
    return found.map((fault) => `${key} ${fault}: ${answer.body} after ${lines.map(({ what }) => what).join(', ')}`);
  });
  return { faults, counts };
}

/** A failed run's answer names only its event. The last server has logged the error, because it got each request again. */
function withLoggedErrors(answers: ReadonlyMap<string, Answer>, log: string): Map<string, Answer> {
  const errors = new Map(Array.from(log.matchAll(/http: event (\S+): (.*)/g), ([, id, error]) => [id, error]));
  const bodyOf = ({ body }: Answer): string => errors.get(/"event (\S+) failed/.exec(body)?.[1]) ?? body;
  return new Map(Array.from(answers, ([key, answer]) => [key, { ...answer, body: bodyOf(answer) }]));
}

const isStep = (what: string): boolean => !/^(undo |shipped$|letters$)/.test(what);

/** A step that is repeated or emitted again has the same id. `ship` and an undo start only after everything before them is committed. */
function* stepFaults(lines: readonly LedgerLine[]): Iterable<string> {
  for (const [at, { what, id }] of lines.entries()) {
    const earlier = lines.slice(0, at);
    if (earlier.some((line) => line.what === what && line.id !== id)) yield `has ${what} with two ids`;
    if (earlier.some((line) => line.what !== what && line.id === id && isStep(what))) yield `shares the id of ${what}`;
    const since = earlier.slice(earlier.findIndex((line) => line.what === what) >>> 0);
    if (isStep(what) && earlier.some((line) => line.what.startsWith('undo '))) yield `ran ${what} after an undo`;
    if (what.startsWith('undo ') && since.some((line) => line.what !== what)) yield `repeated a committed ${what}`;
  }
}

/** The stored result of a step is that of its last execution, so no committed step has run again. */
function* endFaults(lines: readonly LedgerLine[], ending: string, { body }: Answer): Iterable<string> {
  const last = new Map(lines.map((line) => [line.what, line]));
  const results: Record<string, string> = ending === 'done' ? JSON.parse(body) : {};
  for (const [what, nonce] of Object.entries(results))
    if (last.get(what)?.nonce !== nonce) yield `ran ${what} again after its commit`;
  for (const [what, { nonce }] of last) {
    const undo = last.get(`undo ${what}`);
    if (ending === 'done' && undo !== undefined) yield `is done, but has undone ${what}`;
    if (ending === 'undone' && isStep(what) && undo === undefined) yield `has not undone ${what}`;
    if (undo?.nonce !== undefined && undo.nonce !== nonce) yield `ran ${what} again after its commit`;
  }
  if (last.has('shipped') !== (ending === 'done')) yield 'has the wrong emitted events';
  const letter = last.get('letters')?.text;
  if (letter !== undefined) yield `has the dead letter ${letter}`;
}
