/** A copy of the service in a temporary folder, with its processes and a mock model. */

import assert from 'node:assert/strict';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Turn } from '../chat.ts';
import { MockModel } from '../mock-model.ts';

const PROJECT = join(import.meta.dirname, '..');
export const ADMIN = { username: 'admin', password: 'test' };

/** Resolves with the first truthy result. The deadline is for what never comes, not for a slow machine. */
export async function until<Value>(look: () => Value | Promise<Value>): Promise<NonNullable<Value>> {
  for (let waitedMs = 0; waitedMs < 240_000;) {
    const value = await look();
    if (value) return value;
    const ms = Math.min(20 + waitedMs / 4, 1000);
    waitedMs += await pause(ms, ms);
  }
  throw new Error(`never true: ${look}`);
}

export class Service {
  readonly folder = mkdtempSync(join(tmpdir(), 'agent-'));
  readonly model = new MockModel();
  readonly #modelUrl = this.model.listen();
  /** The oldest first. */
  readonly #processes = new Set<ChildProcess>();
  /** Of the newest process. */
  url = '';
  output = '';

  constructor(ensemble: object = {}) {
    for (const name of readdirSync(PROJECT).filter((one) => /\.(ts|json)$|^public$/.test(one)))
      cpSync(join(PROJECT, name), join(this.folder, name), { recursive: true });
    symlinkSync(join(PROJECT, 'node_modules'), join(this.folder, 'node_modules'), 'junction');
    this.edit('.threadkeeperrc.json', '{', `{ "ensemble": ${JSON.stringify(ensemble)},`);
    this.edit('.threadkeeperrc.json', '"priorities"', '"stopTimeoutMs": 500, "priorities"');
    this.model.pace = () => {};
    this.model.ending = 'All done.';
  }

  edit(file: string, from: string, to: string): void {
    const text = readFileSync(join(this.folder, file), 'utf8');
    assert.ok(text.includes(from), `${file} has no ${from}`);
    writeFileSync(join(this.folder, file), text.replace(from, to));
  }

  async start(): Promise<void> {
    const env = { ...process.env, PORT: '0', MODEL_URL: await this.#modelUrl, ADMIN_TOKEN: ADMIN.password };
    const child = spawn(process.execPath, ['server.ts'], { cwd: this.folder, env });
    const from = this.output.length;
    this.#processes.add(child.on('exit', () => this.#processes.delete(child)));
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (text) => (this.output += text));
      if (process.env.VERBOSE) stream.pipe(process.stderr);
    }
    this.url = await until(() => {
      assert.ok(this.#processes.has(child), this.output);
      return /chat is at (\S+) /.exec(this.output.slice(from))?.[1];
    });
  }

  /** Ends the oldest process. */
  async end(signal: NodeJS.Signals): Promise<void> {
    const [child] = this.#processes;
    assert.ok(child, this.output);
    child.kill(signal);
    assert.deepEqual(await once(child, 'exit'), [null, signal], this.output);
  }

  async close(): Promise<void> {
    while (this.#processes.size > 0) await this.end('SIGKILL');
    this.model.close();
    rmSync(this.folder, { recursive: true });
  }

  /** Repeats a request while the service is down, as the page does. */
  async send(tenant: string, method: string, path: string, body?: unknown) {
    const { status, text } = await until(() =>
      fetch(this.url + path, { method, headers: { cookie: `tenant=${tenant}` }, body: JSON.stringify(body) })
        .then(async (response) =>
          response.status < 500 ? { status: response.status, text: await response.text() } : null,
        )
        .catch(() => null),
    );
    assert.ok(status < 300, `${status} ${text}`);
    return JSON.parse(text || 'null');
  }

  ask(tenant: string, chat: string, question: string, id = '1'): Promise<void> {
    return this.send(tenant, 'PUT', `/chats/${chat}`, { id, question });
  }

  turns(tenant: string, chat: string): Promise<Turn[]> {
    return this.send(tenant, 'GET', `/chats/${chat}`);
  }

  /** Waits until the chat's last turn has this field. */
  last<Field extends keyof Turn>(tenant: string, chat: string, field: Field) {
    return until(async () => (await this.turns(tenant, chat)).at(-1)?.[field]);
  }

  async command(...args: string[]): Promise<void> {
    await promisify(execFile)(join(PROJECT, 'node_modules/.bin/threadkeeper'), args, { cwd: this.folder });
  }

  /** Calls the API of the mounted page. */
  async admin(name: string, params: object = {}) {
    const headers = { authorization: `Basic ${btoa(`admin:${ADMIN.password}`)}`, 'content-type': 'application/json' };
    const response = await fetch(`${this.url}/admin/api/${name}`, {
      method: 'POST',
      headers,
      body: JSON.stringify(params),
    });
    const text = await response.text();
    assert.ok(response.ok, text);
    const { value, failure } = JSON.parse(text);
    assert.equal(failure, undefined);
    return value;
  }
}

/** Holds the model back, so that a test acts in the middle of an answer. */
export function gate() {
  let open = () => {};
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { open, opened };
}
