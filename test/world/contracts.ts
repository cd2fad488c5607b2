/**
 * What the parts of the simulated world know of each other.
 *
 * The unchanged product runs on simulated machines (machine/), all in this thread. A story is a list of steps, picked from a seed
 * before anything runs. The runner plays it, waits for the faults to end, and lets the auditor finish.
 */

import { propertiesOf } from '../../core/kit/properties.ts';
import type { App } from '../../runtime/app/index.ts';
import type { Prng } from '../simulation/prng.ts';
import type { Graph } from './auditor/graph.ts';
import type { Failure, History, Trouble } from './auditor/history.ts';
import type { Clock, Computer, Thread } from './machine/contracts.ts';
import type { Network } from './machine/network.ts';

export type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };
export type Args = { readonly [name: string]: Json };

/** A broken promise. Failures with the same `rule` count as one cause, so keys and numbers belong in `detail`. */
export class Violation extends Error {
  readonly rule: string;

  constructor(rule: string, detail: string) {
    super(`${rule}: ${detail}`);
    this.rule = rule;
  }
}

/** What a seed has chosen before its steps. */
export interface Mix {
  /** A key of the table of sites. */
  readonly site: string;
  /** The kinds of steps that the story may have. */
  readonly kinds: readonly string[];
  /** For settings such as partitions and concurrency: use `new Prng(mix.settings)`. Shrinking keeps it. */
  readonly settings: number;
  /** How many worker threads each handler has. Default 0: it runs on the main thread. */
  readonly threads?: number;
  readonly streams?: Streams;
}

export interface Streams {
  readonly graph: Graph;
  /** Default true. */
  readonly holds?: boolean;
  /** The operators' cache has room for only a few entries, so their tables are on disk. */
  readonly hasTinyCache?: boolean;
  /** How the last windows close, unless all have `idleMs`. Default `events`. */
  readonly closesBy?: 'events' | 'advance';
  /** Once the results are right, it computes them again. */
  readonly endsWithReprocess?: boolean;
}

export interface Step {
  readonly kind: string;
  /** The time since the step before it began. */
  readonly afterMs: number;
  readonly args: Args;
}

export interface Story {
  /** Decides delays, and what a power cut keeps. */
  readonly seed: number;
  readonly mix: Mix;
  readonly steps: readonly Step[];
}

export interface StepKind<Own extends Args = Args> {
  readonly type: 'work' | 'operation' | 'fault';
  /** How often it is picked, compared with the others of its type. Default 1. */
  readonly weight?: number;
  /** Default: all. */
  readonly sites?: readonly string[];
  /** It cannot see the world, so `play` has to accept any situation, also by doing nothing. */
  pick(chance: Prng, mix: Mix): Own;
  /**
   * The story goes on meanwhile. A fault resolves once it is over, and an operation once it has ended: if the two overlap, that pair
   * is reached. A rejection fails the seed. It must settle even if a process dies: see `Running.call`.
   */
  play(args: Own, world: World): Promise<void>;
}

export type StepKinds = Readonly<Record<string, StepKind>>;

/** Infers the type of `args`. */
export function stepKind<Own extends Args>(kind: StepKind<Own>): StepKind {
  return kind;
}

/** The package's entry points. Each process has its own instance of every module, so import only types from the product. */
export interface Library {
  readonly threadkeeper: typeof import('../../runtime/app/index.ts');
  readonly plugin: typeof import('../../core/hooks/index.ts');
  readonly workflow: typeof import('../../plugins/workflow/index.ts');
}

export function libraryOf(thread: Thread): Library {
  return {
    threadkeeper: thread.load('runtime/app/index.js'),
    plugin: thread.load('core/hooks/index.js'),
    workflow: thread.load('plugins/workflow/index.js'),
  };
}

/** What is deployed. */
export interface Release {
  /** Of the app's code, from 1. */
  readonly version: number;
  /** The names that pipelines have had, oldest first, by their first name. Absent: it was never renamed. */
  readonly names: Readonly<Record<string, readonly string[]>>;
  /** What the site adds to the app's configuration. The app merges `ensemble` and `topics` with its own. */
  readonly config: Readonly<Record<string, unknown>>;
}

export function isOnLog({ config }: Release): boolean {
  return (propertiesOf(config.propagator).use ?? 'log') === 'log';
}

/** What a program has in its process. It must use no global timer, clock or randomness. */
export interface Host {
  readonly library: Library;
  /** Has `isAlive`, `sleep` and `now`. */
  readonly thread: Thread;
  readonly release: Release;
  /** Whether it only starts, reads and cancels work, and runs no handlers. */
  readonly isWeb: boolean;
  /** Pass it to `defineApp`. */
  readonly log: (level: string, text: string) => void;
}

/** The app, with whatever else its steps need, such as the definitions of its jobs. The site calls `start` and `stop`. */
export interface Program {
  readonly app: App;
}

export type Outcome<Value> =
  | { readonly type: 'returned'; readonly value: Value }
  | { readonly type: 'threw'; readonly error: unknown }
  /** The process has ended, or the response was lost. The call may have taken effect. */
  | { readonly type: 'unknown' };

/** One life of a process. */
export interface Running<Own extends Program = Program> {
  readonly host: Host;
  readonly program: Own;
  /** Whether `app.start()` has resolved, and no stop has begun. */
  readonly isReady: boolean;
  /** Makes public calls. It never rejects, and settles when the process ends. */
  call<Value>(act: (program: Own) => Promise<Value>): Promise<Outcome<Value>>;
}

/** A place for one process. Like a service manager, it starts the site's release again when the process ends. */
export interface Service {
  readonly name: string;
  /** Replace it while the service is down, to move to another machine. */
  computer: Computer;
  /** See `Host.isWeb`. It applies to the next process. */
  isWeb: boolean;
  readonly running: Running | null;
  /** Ends the process, runs `meanwhile`, and starts the next. Resolves once that is ready or has ended. Calls may overlap. */
  restart(how: 'stop' | 'kill', meanwhile?: () => Promise<void>): Promise<void>;
}

export interface Site {
  readonly services: readonly Service[];
  /** What the next process starts with. */
  release: Release;
}

export interface SiteKind {
  readonly weight: number;
  /** Starts whatever the app needs, such as a broker. @returns a computer for each service, and `Release.config` */
  prepare(world: Omit<World, 'site' | 'auditor'>): Promise<{ computers: Computer[]; config: Release['config'] }>;
}

/** What an operator knows without asking the product. */
export type News =
  | { readonly type: 'starting' | 'ready' | 'stopping'; readonly running: Running }
  | { readonly type: 'ended'; readonly running: Running; readonly how: 'stopped' | 'killed' }
  | { readonly type: 'log'; readonly running: Running; readonly level: string; readonly text: string }
  | ({ readonly type: 'failed'; readonly running: Running } & Pick<Failure, 'of' | 'began' | 'error' | 'code'>)
  | { readonly type: 'clock'; readonly byMs: number }
  /** A backup has all that was acknowledged before it began, and nothing that was called after it ended. */
  | { readonly type: 'backup-begins' | 'backup-ends'; readonly backup: number }
  | { readonly type: 'restored'; readonly backup: number; readonly isAcknowledging: boolean }
  | { readonly type: 'move-begins' | 'move-ends' | 'move-is-aborted' }
  | { readonly type: 'grown' | 'retention'; readonly topic: string };

/** One for each play of a story. Steps of work and operations reach their own side of it through `World.auditor`. */
export interface Auditor {
  readonly history: History;
  /** Defines the app in a new process, without starting it. */
  program(host: Host): Program;
  hear(news: News): void;
  /**
   * Notes a fault as it strikes. It excuses nothing in a process that it does not touch.
   * @param touches  gets the main thread of each process that lives during the fault
   * @returns a function that notes its end
   */
  strike(kind: Trouble['kind'], touches: (thread: Thread) => boolean): () => void;
  /** Called once all steps have ended and all services are ready. @throws Violation */
  finish(): Promise<void>;
}

export interface World {
  readonly mix: Mix;
  readonly clock: Clock;
  readonly network: Network;
  readonly site: Site;
  readonly auditor: Auditor;
  /** A new machine with an empty disk. Its name is its host name. */
  computer(name: string): Computer;
  /** Adds a line to the transcript, which `--trace` prints. */
  note(text: string): void;
  /** Ends the play, from anywhere. */
  fail(error: unknown): void;
}
