/** Plays a story in a new world. */

import { createHash } from 'node:crypto';
import { Prng } from '../simulation/prng.ts';
import { describeGraph } from './auditor/graph.ts';
import { type Leniency, leniencyOf } from './auditor/leniency.ts';
import { type Auditor, type Site, type Step, type Story, Violation, type World } from './contracts.ts';
import { WorldClock } from './machine/clock.ts';
import { WorldComputer } from './machine/computer.ts';
import { Network } from './machine/network.ts';
import { AppService } from './service.ts';
import { kindOf } from './story.ts';
import { createAuditor, SITES } from './tables.ts';

const MINUTE_MS = 60_000;
/** How long steps may take after the last one has begun, and the app to start after that. */
const SETTLE_MS = 15 * MINUTE_MS;
const FINISH_MS = 120 * MINUTE_MS;
/** Far more than any story needs: in all, and within one second of its time. */
const TASKS_MAX = { story: 5_000_000, second: 100_000 };

export interface Result {
  readonly failure: Pick<Violation, 'rule' | 'message'> | null;
  /** Of the transcript, and of how many tasks had run at each line. */
  readonly digest: string;
  /** The operations and faults that have overlapped, as `pairOf` names them. */
  readonly pairs: ReadonlySet<string>;
  /** The kinds of steps that have found something to do. */
  readonly kinds: ReadonlySet<string>;
  /** Absent if the story has failed. */
  readonly leniency?: Leniency | undefined;
  readonly worldMs: number;
  readonly tasks: number;
}

export const pairOf = (operation: string, fault: string): string => `${operation} + ${fault}`;

export function play(story: Story, trace?: (line: string) => void): Promise<Result> {
  return new Play(story, trace).run();
}

class Play {
  readonly #story: Story;
  readonly #trace: ((line: string) => void) | undefined;
  readonly #clock: WorldClock;
  readonly #computers: WorldComputer[] = [];
  readonly #transcript = createHash('sha1');
  readonly #open = new Set<Step>();
  readonly #pairs = new Set<string>();
  readonly #kinds = new Set<string>();
  #leniency: Leniency | undefined;
  /** Undefined until it is over. */
  #failure: Violation | null | undefined;

  constructor(story: Story, trace: ((line: string) => void) | undefined) {
    this.#story = story;
    this.#trace = trace;
    this.#clock = new WorldClock(new Prng(~story.seed));
  }

  async run(): Promise<Result> {
    const clock = this.#clock;
    clock.later(0, () => this.#play().then(() => this.#end(null), this.#fail));
    let second = { endMs: 0, tasksBefore: 0 };
    await clock.run(() => {
      if (clock.nowMs >= second.endMs) second = { endMs: clock.nowMs + 1000, tasksBefore: clock.tasks };
      if (clock.tasks > TASKS_MAX.story || clock.tasks - second.tasksBefore > TASKS_MAX.second)
        this.#end(new Violation('the world never rests', `${clock.tasks} tasks by ${clock.nowMs} ms`));
      return this.#failure !== undefined;
    }, this.#fail);
    const [failure, digest] = [this.#failure ?? null, this.#transcript.digest('base64')];
    return {
      failure,
      digest,
      pairs: this.#pairs,
      kinds: this.#kinds,
      leniency: this.#leniency,
      worldMs: clock.nowMs,
      tasks: clock.tasks,
    };
  }

  async #play(): Promise<void> {
    const clock = this.#clock;
    for (const line of describeGraph(this.#story.mix.streams?.graph)) this.#note(line);
    const cancel = clock.later(SETTLE_MS, () => this.#end(new Violation('the site does not start', 'it hangs')));
    const { world, services } = await this.#build();
    cancel();
    const untilReady = (): Promise<void> =>
      this.#until(
        () => services.every(({ running }) => running?.isReady),
        () =>
          violationOf('the app does not start', services.find((one) => one.startFailure)?.startFailure ?? 'it hangs'),
      );
    // No fault has struck yet, so another try would fail too.
    const onFirstStart = ({ startFailure }: AppService): void => {
      if (startFailure !== null) throw violationOf('the app does not start', startFailure);
    };
    for (const one of services)
      one
        .restart('kill')
        .then(() => onFirstStart(one))
        .catch(this.#fail);
    await untilReady();
    for (const step of this.#story.steps) {
      await clock.sleep(step.afterMs);
      this.#playStep(step, world).catch(this.#fail);
    }
    const hanging = (): string[] => [...this.#open].map(({ kind }) => kind);
    await this.#until(
      () => this.#open.size === 0,
      () => new Violation(`a step never ends: ${hanging()[0]}`, hanging().join(', ')),
    );
    await untilReady();
    this.#note('the auditor finishes');
    clock.later(FINISH_MS, () => this.#end(new Violation('the auditor never ends', 'one of its calls hangs')));
    await world.auditor.finish();
    this.#leniency = leniencyOf(world.auditor.history);
  }

  async #build(): Promise<{ readonly world: World; readonly services: readonly AppService[] }> {
    const { mix } = this.#story;
    const [clock, note, fail] = [this.#clock, this.#note, this.#fail];
    const network = new Network(clock);
    const syncMs = clock.chance.pick([0.05, 0.5, 2]);
    const computer = (name: string): WorldComputer => {
      const made = new WorldComputer(name, { clock, network, syncMs, fail: (...why) => fail(violationOf(...why)) });
      this.#computers.push(made);
      return made;
    };
    const base = { mix, clock, network, computer, note, fail };
    const { computers = [], config = {} } = (await SITES[mix.site]?.prepare(base)) ?? {};
    const services: AppService[] = [];
    const site: Site = { services, release: { version: 1, names: {}, config } };
    const env: Record<string, string> = mix.streams?.hasTinyCache ? { TK_TEST_OPERATOR_CACHE_BYTES: '600' } : {};
    const parts = { clock, note, site, env, auditor: (): Auditor => auditor };
    services.push(...computers.map((one, index) => new AppService(`app-${index + 1}`, one, parts)));
    const auditor = createAuditor({ ...base, site });
    return { world: { ...base, site, auditor }, services };
  }

  async #playStep(step: Step, world: World): Promise<void> {
    const { type, play } = kindOf(step.kind);
    this.#note(`${step.kind} ${JSON.stringify(step.args)}`);
    this.#open.add(step);
    // A step that is over at once has found nothing to do.
    this.#clock.later(0, () => this.#noteReached());
    await play(step.args, world);
    this.#open.delete(step);
    if (type !== 'work') this.#note(`${step.kind} is over`);
  }

  #noteReached(): void {
    for (const { kind } of this.#open) this.#kinds.add(kind);
    const open = (type: string) => [...this.#open].filter(({ kind }) => kindOf(kind).type === type);
    for (const operation of open('operation'))
      for (const fault of open('fault')) this.#pairs.add(pairOf(operation.kind, fault.kind));
  }

  async #until(isDone: () => boolean, violation: () => Violation): Promise<void> {
    for (const endMs = this.#clock.nowMs + SETTLE_MS; !isDone(); await this.#clock.sleep(50))
      if (this.#clock.nowMs > endMs) throw violation();
  }

  readonly #note = (text: string): void => {
    if (this.#failure !== undefined) return;
    const line = `${(this.#clock.nowMs / 1000).toFixed(4).padStart(10)} ${text}`;
    // A stack also has frames of Node.js, and of the code that began the play.
    this.#transcript.update(`${this.#clock.tasks} ${line.split('\n')[0]}\n`);
    this.#trace?.(line);
  };

  readonly #fail = (error: unknown): void =>
    this.#end(error instanceof Violation ? error : violationOf('error in the world', error));

  #end(failure: Violation | null): void {
    if (this.#failure !== undefined) return;
    this.#failure = failure;
    for (const computer of this.#computers) for (const thread of [...computer.processes.values()]) thread.kill();
  }
}

/** Its rule has the start of the message, without numbers, so that the same error counts as one cause. */
function violationOf(what: string, error: unknown): Violation {
  const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return new Violation(`${what} (${text.split('\n')[0]?.replace(/\d+/g, 'N').slice(0, 70)})`, text);
}
