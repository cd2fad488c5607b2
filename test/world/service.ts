/** Runs the app in one process after another, as a service manager does. */

import { describeThrown } from './auditor/history.ts';
import {
  type Auditor,
  type Host,
  libraryOf,
  type Outcome,
  type Program,
  type Running,
  type Service,
  type Site,
  type World,
} from './contracts.ts';
import type { Computer, Thread } from './machine/contracts.ts';

/** A process that has ended by itself, or could not start, is started again after this time. */
const RESTART_MS = 3000;
/** A process that takes longer to stop is killed. */
const STOP_MS = 90_000;

export interface ServiceParts extends Pick<World, 'clock' | 'note'> {
  readonly site: Site;
  readonly env: Record<string, string>;
  readonly auditor: () => Auditor;
}

class Life implements Running {
  readonly host: Host;
  readonly program: Program;
  readonly ended: Promise<void>;
  state: 'starting' | 'ready' | 'stopping' | 'stopped' = 'starting';

  constructor(thread: Thread, isWeb: boolean, { site, auditor, note }: ServiceParts) {
    const log = (level: string, text: string): void => {
      if (!thread.isAlive) return;
      note(`${nameOf(thread)} ${level}: ${text}`);
      auditor().hear({ type: 'log', running: this, level, text });
    };
    this.host = { library: libraryOf(thread), thread, release: site.release, isWeb, log };
    this.ended = new Promise((resolve) => thread.onEnd(() => resolve()));
    this.program = auditor().program(this.host);
  }

  get isReady(): boolean {
    return this.state === 'ready' && this.host.thread.isAlive;
  }

  call<Value>(act: (program: Program) => Promise<Value>): Promise<Outcome<Value>> {
    const { thread } = this.host;
    return new Promise((resolve) => {
      if (!thread.isAlive) return resolve({ type: 'unknown' });
      const forget = thread.onEnd(() => resolve({ type: 'unknown' }));
      thread.later(0, async () => {
        try {
          resolve({ type: 'returned', value: await act(this.program) });
        } catch (error) {
          resolve({ type: 'threw', error });
        }
        forget();
      });
    });
  }
}

export class AppService implements Service {
  readonly name: string;
  computer: Computer;
  isWeb = false;
  /** Why the last start has failed. */
  startFailure: unknown = null;
  readonly #parts: ServiceParts;
  #life: Life | null = null;
  /** Restarts that keep the next process from starting. */
  #holds = 0;
  #downtimes: Promise<unknown> = Promise.resolve();
  #onStarted: (() => void)[] = [];

  constructor(name: string, computer: Computer, parts: ServiceParts) {
    this.name = name;
    this.computer = computer;
    this.#parts = parts;
  }

  get running(): Running | null {
    return this.#life;
  }

  async restart(how: 'stop' | 'kill', meanwhile?: () => Promise<void>): Promise<void> {
    const life = this.#life;
    this.#holds += 1;
    if (how === 'kill') life?.host.thread.kill();
    else if (life !== null) void this.#stop(life);
    await life?.ended;
    this.#downtimes = this.#downtimes.then(meanwhile);
    await this.#downtimes;
    this.#holds -= 1;
    const started = new Promise<void>((resolve) => this.#onStarted.push(resolve));
    this.#parts.clock.later(1, () => this.#start());
    await started;
  }

  #start(): void {
    if (this.#life !== null || this.#holds > 0) return;
    const { clock, note, env } = this.#parts;
    const thread: Thread = this.computer.spawn({ env, print: (text) => note(`${nameOf(thread)}: ${text.trimEnd()}`) });
    const life = new Life(thread, this.isWeb, this.#parts);
    this.#life = life;
    thread.onEnd(() => {
      this.#life = null;
      const how = life.state === 'stopped' ? 'stopped' : 'killed';
      note(`${nameOf(thread)} is ${how}`);
      this.#parts.auditor().hear({ type: 'ended', running: life, how });
      clock.later(RESTART_MS, () => this.#start());
    });
    this.#enter(life, 'starting');
    const began = clock.nowMs;
    const waiting = this.#onStarted.splice(0);
    void life
      .call(({ app }) => app.start())
      .then((outcome) => {
        this.#onStart(life, outcome, began);
        for (const resolve of waiting) resolve();
      });
  }

  #onStart(life: Life, outcome: Outcome<void>, began: number): void {
    if (outcome.type === 'unknown' || life.state !== 'starting') return;
    this.startFailure = outcome.type === 'threw' ? outcome.error : null;
    if (outcome.type === 'returned') return this.#enter(life, 'ready');
    life.host.log('error', `the start has failed: ${outcome.error}`);
    this.#noteFailure(life, 'start', began, outcome.error);
    life.host.thread.kill();
  }

  async #stop(life: Life): Promise<void> {
    if (life.state === 'stopping') return;
    const { thread, log } = life.host;
    this.#enter(life, 'stopping');
    const { clock } = this.#parts;
    const began = clock.nowMs;
    clock.later(STOP_MS, () => {
      if (thread.isAlive) this.#noteFailure(life, 'stop', began, 'it hangs');
      thread.kill();
    });
    const outcome = await life.call(({ app }) => app.stop());
    if (outcome.type === 'threw') {
      log('error', `the stop has failed: ${outcome.error}`);
      this.#noteFailure(life, 'stop', began, outcome.error);
    }
    // A stop that has given up on a call is orderly too, so it excuses no repeat of other work.
    if (outcome.type === 'returned') life.state = 'stopped';
    thread.kill();
  }

  #noteFailure(running: Life, of: 'start' | 'stop', began: number, error: unknown): void {
    this.#parts.auditor().hear({ type: 'failed', running, of, began, ...describeThrown(error) });
  }

  #enter(life: Life, state: 'starting' | 'ready' | 'stopping'): void {
    life.state = state;
    this.#parts.note(`${nameOf(life.host.thread)} is ${state}, version ${life.host.release.version}`);
    this.#parts.auditor().hear({ type: state, running: life });
  }
}

function nameOf({ computer, pid }: Thread): string {
  return `${computer.name}/${pid}`;
}
