/** examples/service as a new user has it, and the checks that it has to pass however it is deployed. */

import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { pbkdf2Sync } from 'node:crypto';
import { once } from 'node:events';
import { request } from 'node:http';
import { eventually } from './eventually.ts';
import { end, makeShop } from './installed-shop.ts';

export const COMPILED = ['dist/main.js'];

export class Notary {
  readonly child: ChildProcess;
  output = '';

  constructor(child: ChildProcess) {
    this.child = child;
    for (const stream of [child.stdout, child.stderr]) {
      stream?.on('data', (text) => {
        this.output += text;
        if (process.env.VERBOSE) process.stderr.write(`${child.pid}: ${text}`);
      });
    }
  }

  get url(): string {
    return /notary is at (\S+)\n/.exec(this.output)?.[1] ?? '';
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  get polls(): number {
    return this.output.split('polled the partner').length - 1;
  }

  async send(method: string, path: string, body?: string) {
    const response = await fetch(this.url + path, { method, body: body ?? null }).catch((cause: unknown) => {
      throw new Error(`${method} ${path} got no response\n${this.output.slice(-2000)}`, { cause });
    });
    return { status: response.status, body: JSON.parse(await response.text()) };
  }

  async upload(id: string, text = 'tea'): Promise<number> {
    return (await this.send('PUT', `/documents/${id}`, text)).status;
  }

  async change(settings: object): Promise<void> {
    assert.equal((await this.send('PATCH', '/settings', JSON.stringify(settings))).status, 200, this.output);
  }

  /** The job's result, or the message of its failure. */
  async sealOf(id: string) {
    const read = () => this.send('GET', `/documents/${id}`);
    await eventually(async () => (await read()).status !== 404);
    return (await read()).body;
  }

  async stop(): Promise<void> {
    assert.equal(await end(this.child, 'SIGTERM'), 0, this.output);
  }

  /** The server has the upload's head before SIGTERM, and gets its body afterwards. */
  async stopDuringUpload(id: string): Promise<void> {
    const upload = request(`${this.url}/documents/${id}`, {
      method: 'PUT',
      agent: false,
      headers: { expect: '100-continue' },
    });
    await once(upload, 'continue');
    const stopping = this.stop();
    await eventually(() => this.output.includes('SIGTERM: calls are served'));
    const [response] = await once(upload.end('tea'), 'response');
    assert.equal(response.resume().statusCode, 202, this.output);
    await stopping;
  }

  /** Uploads documents of this user, one after another, from before the action until after it. @returns their ids */
  async uploadDuring(user: string, action: () => Promise<unknown>): Promise<readonly string[]> {
    const ids: string[] = [];
    const uploadNext = async (): Promise<void> => {
      const id = `${user}/${ids.length}`;
      assert.equal(await this.upload(id), 202, this.output);
      ids.push(id);
    };
    let isOver = false;
    const keepUploading = async (): Promise<void> => {
      while (!isOver) await uploadNext();
    };
    await uploadNext();
    await Promise.all([keepUploading(), action().finally(() => (isOver = true))]);
    await uploadNext();
    return ids;
  }
}

export function makeService() {
  const project = makeShop('service');
  const started: Notary[] = [];

  async function start(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<Notary> {
    const options = { cwd: project.project, env: { ...project.env, PORT: '0', ...env } };
    const notary = new Notary(spawn(process.execPath, args, options));
    started.push(notary);
    await eventually(() => notary.url !== '' || !notary.isRunning);
    assert.ok(notary.isRunning, notary.output);
    return notary;
  }

  async function killAll(): Promise<void> {
    for (const { isRunning, child } of started.splice(0)) if (isRunning) await end(child, 'SIGKILL');
  }

  return { ...project, start, killAll };
}

/** Changes go through the first process, and uploads through the last. It stops all of them. */
export async function checkService(all: readonly [Notary, ...Notary[]]): Promise<void> {
  const [first, last = first] = all;
  await checkMembers(all);
  await checkSettings(first, last);
  await checkJobs(all, last);
  await checkLock(all);
  await checkLeaderAndStop(all);
}

async function checkMembers(all: readonly Notary[]): Promise<void> {
  const pidsOf = (processes: readonly { pid?: number | undefined }[]) => String(processes.map(({ pid }) => pid).sort());
  const pids = pidsOf(all.map(({ child }) => child));
  for (const one of all) await eventually(async () => pidsOf((await one.send('GET', '/members')).body) === pids);
}

/** A change reaches each reader a moment after its commit, so an upload is repeated until it has. */
async function checkSettings(first: Notary, last: Notary): Promise<void> {
  assert.equal((await last.sealOf('samples/2')).rounds, 100_000);
  for (const [changes, status] of [
    [{ isOpen: false }, 503],
    [{ isOpen: true, quota: 0 }, 429],
    [{ quota: 1000, rounds: 7 }, 202],
  ] as const) {
    await first.change(changes);
    let tries = 0;
    await eventually(async () => (await last.upload(`ada/${status}-${++tries}`)) === status, { everyMs: 100 });
  }
  assert.equal(await last.upload('ada/will'), 202);
  const { seal, rounds } = await first.sealOf('ada/will');
  assert.deepEqual([seal, rounds], [pbkdf2Sync('tea', 'ada/will', 7, 32, 'sha256').toString('hex'), 7]);
}

async function checkJobs(all: readonly Notary[], last: Notary): Promise<void> {
  const threads = new Set<number>();
  // A thread that is still loading gets no job.
  for (let round = 0; threads.size < 2; round += 1) {
    const ids = Array.from({ length: 4 }, (_, n) => `user-${round}/${n}`);
    assert.deepEqual(await Promise.all(ids.map((id) => last.upload(id))), [202, 202, 202, 202]);
    for (const id of ids) threads.add((await last.sealOf(id)).threadId);
    assert.ok([...threads].every((id) => id > 0) && round < 200, `the jobs ran on the threads ${[...threads]}`);
  }
  await last.upload('ada/empty', '');
  assert.match(await last.sealOf('ada/empty'), /the document is empty/);
  const pages = () => all.flatMap(({ output }) => output.match(/^paged: .*/gm) ?? []);
  await eventually(() => pages().length > 0);
  assert.deepEqual(pages(), ['paged: hash ada/empty: the document is empty']);
}

async function checkLock(all: readonly Notary[]): Promise<void> {
  const responses = await Promise.all([...all, ...all].map((one) => one.send('POST', '/reports')));
  const reports = responses.map(({ body }) => body).sort((a, b) => a.fence - b.fence);
  for (const [at, { fence, fromMs }] of reports.entries()) {
    const before = reports[at - 1] ?? { fence: -1, toMs: 0 };
    assert.ok(fence > before.fence && fromMs >= before.toMs, JSON.stringify(reports));
  }
}

/** The first process was alone when it entered the election. The others outlive it, and take over. */
async function checkLeaderAndStop([first, ...others]: readonly [Notary, ...Notary[]]): Promise<void> {
  await eventually(() => first.polls > 0);
  for (const other of others) assert.equal(other.polls, 0);
  await first.stop();
  if (others.length > 0) await eventually(() => others.some(({ polls }) => polls > 0));
  await checkMembers(others);
  for (const other of others) await other.stop();
}

/** The text of service.ts, with a job, a consumer, a leader and a member that name their version. */
export function withVersion(code: string, version: string): string {
  const edits = {
    'rounds, threadId }': `rounds, threadId, version: '${version}' }`,
    '`queued: ': `\`${version} queued: `,
    'pid: process.pid': `pid: process.pid, version: '${version}'`,
    'switchMap }': 'switchMap, skip, tap }',
    '.pipe(switchMap(': `.pipe(skip(1), tap((leads) => console.log('${version} leads: ' + leads)), switchMap(`,
  };
  let edited = code;
  for (const [old, text] of Object.entries(edits)) {
    assert.ok(edited.includes(old), old);
    edited = edited.replace(old, text);
  }
  return edited;
}

/** Each change of the lead, such as `v1 leads: true`. */
export function leadsIn({ output }: Notary): readonly string[] {
  return output.match(/v\d leads: \w+/g) ?? [];
}

/** Only this version is a member, leads, consumes and runs jobs, and it runs them on threads. */
export async function checkVersion(notary: Notary, version: string): Promise<void> {
  const isCurrent = async (): Promise<boolean> => {
    const members: readonly { version: string }[] = (await notary.send('GET', '/members')).body;
    return members.length > 0 && members.every((one) => one.version === version);
  };
  await eventually(isCurrent, { everyMs: 250 });
  await eventually(() => leadsIn(notary).at(-1) === `${version} leads: true`);
  // Enough keys to reach every partition.
  for (const id of Array.from({ length: 12 }, (_, n) => `${version}/${n}`)) {
    assert.equal(await notary.upload(id), 202);
    const sealed = await notary.sealOf(id);
    assert.deepEqual([sealed.version, sealed.threadId > 0], [version, true], JSON.stringify(sealed));
    const consumers = await eventually(() => notary.output.match(new RegExp(`v\\d(?= queued: ${id}\\n)`, 'g')));
    assert.deepEqual(consumers, [version]);
  }
}
