/** A process of the shop, of any build. */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { App, AppOptions, RuntimeStatus } from 'threadkeeper';
import { eventually } from '../../support/eventually.ts';
import { assert } from '../../support/suite.ts';
import { readValues, sales, TABLES, type Table, type Values, valuesAfter } from './shop.ts';

const PROGRAM = join(import.meta.dirname, 'shop-program.js');

export interface ShopOptions extends Omit<AppOptions, 'config'> {
  readonly config?: object;
  readonly cwd: string;
  readonly names?: Partial<Record<Table, string>>;
  /** It kills itself when a conversion begins any other step than these. Default: it survives all. */
  readonly survives?: readonly string[];
  /** It kills itself while any other kind of step splits its groups of the last release. Only for this build. */
  readonly survivesSplits?: readonly string[];
  /** It kills itself when it logs this. */
  readonly killedAt?: string;
  /** Default: the shop. */
  readonly app?: 'shop' | 'waiting' | 'open-streams';
}

interface Response {
  readonly id: number;
  readonly result?: unknown;
  readonly error?: string;
}

export class ShopProcess {
  output = '';
  readonly #child: ChildProcess;
  readonly ended: Promise<unknown>;
  readonly #waiting = new Map<number, (response: Response) => void>();
  readonly #loaded: Promise<unknown>;
  #calls = 0;

  constructor(root: string, options: ShopOptions, { env = {}, execArgv = [] as string[], program = PROGRAM } = {}) {
    const { cwd } = options;
    mkdirSync(cwd, { recursive: true });
    const place = { cwd, silent: true, env: { ...process.env, ...env }, execArgv };
    this.#child = fork(program, [root, JSON.stringify(options)], place);
    this.ended = once(this.#child, 'close');
    for (const stream of [this.#child.stdout, this.#child.stderr]) stream?.on('data', (text) => (this.output += text));
    this.#child.on('message', (response: Response) => this.#waiting.get(response.id)?.(response));
    this.#loaded = this.#response(0);
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /** Calls a method of its app. @throws Error with the message of the app's error, or with its output if it ends instead */
  async call(call: keyof App, ...args: readonly unknown[]): Promise<unknown> {
    await this.#loaded;
    const id = ++this.#calls;
    this.#child.send({ id, call, args }, () => {}); // The response says that it has ended.
    return await this.#response(id);
  }

  async status(): Promise<RuntimeStatus> {
    return (await this.call('status')) as RuntimeStatus;
  }

  values(): Promise<Values> {
    return readValues((table, key) => this.call('stateOf', table, key));
  }

  async catchUp(): Promise<void> {
    for (const table of TABLES) await this.call('catchUp', table);
  }

  signal(name: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child.kill(name);
  }

  async stop(): Promise<void> {
    await this.call('stop').finally(() => this.kill());
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.ended;
  }

  async #response(id: number): Promise<unknown> {
    const responding = new Promise<Response>((resolve) => this.#waiting.set(id, resolve));
    const response = await Promise.race([responding, this.ended.then(() => null)]);
    this.#waiting.delete(id);
    if (response === null) throw new Error(`the process has ended:\n${this.output}`);
    if (response.error !== undefined) throw new Error(response.error);
    return response.result;
  }
}

export class Sales {
  sent = 0;

  async send(shop: ShopProcess, count = 100): Promise<void> {
    this.sent += count;
    await shop.call('publish', 'sales', sales(this.sent - count, this.sent));
  }

  /** Sends more through the first process, and waits until each reads the exact values. */
  async check(first: ShopProcess, ...others: readonly ShopProcess[]): Promise<void> {
    await this.send(first);
    for (const shop of [first, ...others]) {
      const isExact = async () => assert.equal(await shop.values(), valuesAfter(this.sent), shop.output) ?? true;
      await eventually(isExact, { withinMs: 180_000, everyMs: 200 });
    }
  }
}
