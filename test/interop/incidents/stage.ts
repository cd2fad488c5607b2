/** A web process and a worker on a simulated computer, a scraper, and the tools of an engineer on call. */

import type http from 'node:http';
import { text } from 'node:stream/consumers';
import type { PipelineDefinition } from '../../../plugins/streams/index.ts';
import type { Dashboard } from '../../../runtime/app/api/page-server/dashboard.ts';
import type { App } from '../../../runtime/app/index.ts';
import { Prng } from '../../simulation/prng.ts';
import { assert } from '../../support/suite.ts';
import { type Library, libraryOf } from '../../world/contracts.ts';
import { WorldClock } from '../../world/machine/clock.ts';
import { WorldComputer } from '../../world/machine/computer.ts';
import { APP_MODULE, type Thread } from '../../world/machine/contracts.ts';
import { Network } from '../../world/machine/network.ts';

type Program = typeof import('../../../runtime/cli/program.ts');
type JobOptions = Parameters<Library['workflow']['defineJob']>[0];

export const MINUTE_MS = 60_000;
export const SCRAPE_MS = 15_000;
/** On the simulated network. */
const ADMIN_PORT = 9464;
const SCRAPE_WITHIN_MS = 10_000;
const WORLD_MS_MAX = 60 * MINUTE_MS;

/** What a situation changes in the app. */
export interface Code {
  /** The options of the job `mail`. */
  job?(stage: Stage, thread: Thread): Partial<JobOptions>;
  pipelines?(stage: Stage, thread: Thread): readonly object[];
  /** Definitions of pipelines, and the member `topics` of the configuration. */
  streams?(
    stage: Stage,
    thread: Thread,
  ): { readonly definitions: readonly PipelineDefinition[]; readonly topics: object };
  /** Runs before the first worker starts. */
  setUp?(stage: Stage): unknown;
  /** Runs in each worker, once it has started. */
  onWorker?(stage: Stage, worker: Process): unknown;
  readonly replicas?: number;
  readonly hasOwnThread?: boolean;
}

export interface Process {
  readonly thread: Thread;
  readonly app: App;
}

export class Stage {
  isBroken = false;
  /** The text of each scrape, or null if it has failed. */
  readonly scrapes: (string | null)[] = [];
  /** Those of each replica, beginning with `scrapes`. */
  readonly targets: readonly (string | null)[][];
  readonly lines: string[] = [];
  readonly web: Process;
  readonly operator: Thread;
  worker: Process;
  readonly #computer: WorldComputer;
  readonly #code: Code;

  static async play<Result>(code: Code, story: (stage: Stage) => Promise<Result>): Promise<Result> {
    const clock = new WorldClock(new Prng(1));
    const [results, errors]: [Result[], unknown[]] = [[], []];
    const fail = (...why: unknown[]): void => void errors.push(why.at(-1));
    const computer = new WorldComputer('host', { clock, network: new Network(clock), syncMs: 0.5, fail });
    computer.isDrowsy = true;
    const stage = new Stage(computer, code);
    const play = async (): Promise<void> => {
      await code.setUp?.(stage);
      await stage.#startWorker();
      await stage.web.app.start();
      stage.#keepScraping();
      await stage.wait(SCRAPE_MS + 1000);
      results.push(await story(stage));
    };
    clock.later(0, () => play().catch(fail));
    await clock.run(() => results.length + errors.length > 0 || clock.nowMs > WORLD_MS_MAX, fail);
    computer.cutPower();
    if (errors.length > 0) throw errors[0];
    assert.ok(results[0] !== undefined, `the story does not end. The log:\n${stage.lines.slice(-10).join('\n')}`);
    return results[0];
  }

  private constructor(computer: WorldComputer, code: Code) {
    this.#computer = computer;
    this.#code = code;
    this.targets = Array.from({ length: code.replicas ?? 1 }, (_, at) => (at === 0 ? this.scrapes : []));
    this.operator = computer.spawn();
    this.worker = this.#define(['mail']);
    this.web = this.#define([]);
  }

  wait(ms: number): Promise<void> {
    return this.operator.sleep(ms);
  }

  /** The web process's handle. */
  jobs(name = 'mail') {
    return libraryOf(this.web.thread).workflow.runsOf(this.web.app, this.#job(name, this.web.thread));
  }

  async add(count: number, everyMs = 0): Promise<void> {
    const jobs = this.jobs();
    await Promise.all(Array.from({ length: count }, (_, at) => this.wait(at * everyMs).then(() => jobs.start(at))));
  }

  /** Stops the worker if it lives, and starts another. */
  async deploy({ jobs = ['mail'], gapMs = 0 } = {}): Promise<void> {
    if (this.worker.thread.isAlive) await this.worker.app.stop();
    this.worker.thread.kill();
    await this.wait(gapMs);
    this.worker = this.#define(jobs);
    await this.#startWorker();
  }

  /** Starts the next worker before it stops this one. */
  async rollOver(): Promise<void> {
    const old = this.worker;
    this.worker = this.#define(['mail']);
    await this.#startWorker();
    await old.app.stop();
    old.thread.kill();
  }

  /** Another process without pipelines. */
  addProcess(): Process {
    return this.#define([]);
  }

  async #startWorker(): Promise<void> {
    const { worker } = this;
    await worker.app.start();
    this.#code.onWorker?.(this, worker);
  }

  /** Asks the admin port. */
  get(path: string, port = ADMIN_PORT): Promise<{ readonly status: number | undefined; readonly body: string }> {
    return new Promise((resolve, reject) => {
      const read = (response: http.IncomingMessage) =>
        text(response).then((body) => resolve({ status: response.statusCode, body }), reject);
      const url = new URL(`http://127.0.0.1:${port}${path}`);
      this.operator.load<typeof http>('node:http').request(url, {}, read).on('error', reject).end();
    });
  }

  /** Runs `threadkeeper`. */
  async command(line = 'status'): Promise<{ readonly exitCode: number; readonly output: string }> {
    let output = '';
    const thread = this.#computer.spawn({ print: (printed) => (output += printed) });
    const { pid } = this.worker.thread.isAlive ? this.worker.thread : this.web.thread;
    const argv = ['node', 'threadkeeper', ...line.split(' '), '--pid', String(pid)];
    const exitCode = await thread.load<Program>('runtime/cli/program.js').runProgram(argv, null);
    thread.kill();
    return { exitCode, output };
  }

  /** Asks the page that the web process has mounted. */
  async dashboard(): Promise<Dashboard | { readonly code: string }> {
    const page = this.web.app.page({ base: '/admin', authorize: () => true });
    const response = await page(new Request('http://localhost/admin/api/dashboard'));
    return JSON.parse(await response.text());
  }

  /** @returns the codes of the page's findings, or that of its refusal */
  async pageCodes(): Promise<readonly string[]> {
    const body = await this.dashboard();
    return 'code' in body
      ? [body.code]
      : [body, ...body.pipelines].flatMap(({ findings }) => findings.map(({ code }) => code));
  }

  #keepScraping(): void {
    this.operator.later(SCRAPE_MS, () => this.#keepScraping());
    for (const [at, scrapes] of this.targets.entries())
      Promise.race([this.get('/metrics', ADMIN_PORT + at), this.wait(SCRAPE_WITHIN_MS)]).then(
        (response) => scrapes.push(response?.body ?? null),
        () => scrapes.push(null),
      );
  }

  #job(name: string, thread: Thread) {
    return libraryOf(thread).workflow.defineJob({ run() {}, ...this.#code.job?.(this, thread), name });
  }

  #define(jobs: readonly string[]): Process {
    const thread = this.#computer.spawn();
    thread.defineAppModule((other) =>
      other.isPooled ? { mail: this.#job('mail', other) } : { app: this.#appOn(other, jobs) },
    );
    return { thread, app: this.#appOn(thread, jobs) };
  }

  #appOn(thread: Thread, jobs: readonly string[]): App {
    const { replicas, hasOwnThread } = this.#code;
    const pipelines = jobs.length === 0 ? undefined : this.#code.pipelines?.(this, thread);
    const { definitions = [], topics } = (jobs.length > 0 && this.#code.streams?.(this, thread)) || {};
    return libraryOf(thread).threadkeeper.defineApp({
      handlers: [...jobs.map((name) => this.#job(name, thread)), ...definitions],
      pipelines: jobs.length > 0,
      ...(pipelines && { config: { pipelines, ...(topics && { topics }) } as object }),
      ...(hasOwnThread && jobs.length > 0 && { ownThread: APP_MODULE }),
      flags: { adminPort: ADMIN_PORT, ...(replicas && { replicas }) },
      signals: false,
      log: (_level: string, line: string) => void this.lines.push(line),
    });
  }
}
