/**
 * Lets long operations begin as overlaps.ts says, in the order of their calls. Each wait and each refusal names its cause.
 *
 *     claim ─▶ refused by an earlier claim? ─▶ wait ─▶ refused by what is under way now? ─▶ its own checks ─▶ abort others ─▶ begun ─▶ release
 *
 * A claim waits only for earlier ones, so no two wait for each other.
 */

import { OPERATIONS, type Operation, type Unfinished, type Verdict, verdictOf } from './overlaps.ts';

export interface ClaimOptions {
  /** For messages. Default: that of its operation. */
  readonly name?: string;
  /** The only one that it concerns. Default: all. */
  readonly pipeline?: string;
  /** Asks a backfill to end, and to release its claim. */
  readonly abort?: (by: string) => void;
}

export interface Claim {
  /** Rejects with a refusal. */
  readonly begun: Promise<void>;
  /** Call it in any case. Idempotent. */
  release(): void;
}

interface Activity {
  readonly kind: Operation | Unfinished;
  readonly name?: string;
  readonly pipeline?: string | undefined;
}

interface Entry extends ClaimOptions {
  readonly kind: Operation;
  readonly name: string;
  readonly released: Promise<void>;
  hasBegun: boolean;
}

/** A pipeline that waits for the rest of a reprocess, or for a conversion. */
export interface UnfinishedWork {
  readonly kind: Exclude<Unfinished, 'held'>;
  readonly pipeline: string;
}

export interface LockOptions {
  readonly log: (text: string) => void;
  readonly unfinished: () => Iterable<UnfinishedWork>;
}

export class PipelineLock {
  readonly #options: LockOptions;
  /** In the order of their calls. */
  readonly #entries = new Set<Entry>();
  #heldFor: string | null = null;

  constructor(options: LockOptions) {
    this.#options = options;
  }

  /** Why a move has stopped the pipelines; null if none has. */
  get heldFor(): string | null {
    return this.#heldFor;
  }

  /** Null ends the hold. */
  hold(reason: string | null): void {
    this.#heldFor = reason;
  }

  /** For a single write, which needs no claim. */
  checkNotHeld(): void {
    if (this.#heldFor !== null) throw new RangeError(this.#heldFor);
  }

  async run<Result>(kind: Operation, task: () => Promise<Result>, options: ClaimOptions = {}): Promise<Result> {
    const { begun, release } = this.claim(kind, options);
    try {
      await begun;
      return await task();
    } finally {
      release();
    }
  }

  /** For an operation that may refuse its input. Whatever gives way to it runs on until the task calls `begin`, which is idempotent. */
  async runAfterChecks<Result>(
    kind: Operation,
    task: (begin: () => Promise<void>) => Promise<Result>,
  ): Promise<Result> {
    const { turn, endOthers, release } = this.#enter(kind, {});
    try {
      await turn;
      return await task(endOthers);
    } finally {
      release();
    }
  }

  claim(kind: Operation, options: ClaimOptions = {}): Claim {
    const { turn, endOthers, release } = this.#enter(kind, options);
    return { begun: turn.then(endOthers), release };
  }

  #enter(kind: Operation, options: ClaimOptions) {
    const { promise: released, resolve: onReleased } = Promise.withResolvers<void>();
    const entry: Entry = { name: OPERATIONS[kind], ...options, kind, released, hasBegun: false };
    const earlier = [...this.#entries];
    const refusal = this.#refusalBy(earlier, entry);
    const endOthers = (): Promise<void> => this.#endOthers(entry, earlier);
    if (refusal !== null) return { turn: Promise.reject(refusal), endOthers, release: onReleased };
    this.#entries.add(entry);
    const release = (): void => {
      this.#entries.delete(entry);
      onReleased();
    };
    return { turn: this.#untilTurn(entry, earlier), endOthers, release };
  }

  async #untilTurn(entry: Entry, earlier: readonly Entry[]): Promise<void> {
    const awaited = judged('wait', entry, earlier);
    const [first] = awaited;
    if (first !== undefined && first.name !== entry.name) this.#options.log(`${entry.name} waits for ${first.name}`);
    await Promise.all(awaited.map(({ released }) => released));
    this.check(entry.kind, entry.pipeline);
    entry.hasBegun = true;
  }

  async #endOthers(entry: Entry, earlier: readonly Entry[]): Promise<void> {
    const aborted = judged('abort', entry, earlier).filter((one) => this.#entries.has(one));
    for (const { abort } of aborted) abort?.(entry.name);
    await Promise.all(aborted.map(({ released }) => released));
  }

  /** For an operation, or a part of one, that needs no turn. @throws its refusal */
  check(kind: Operation, pipeline?: string): void {
    const refusal = this.refusalOf(kind, pipeline);
    if (refusal !== null) throw refusal;
  }

  /** Why the operation could not begin now, or null. It changes nothing. */
  refusalOf(kind: Operation, pipeline?: string): Error | null {
    const held: readonly Activity[] = this.#heldFor === null ? [] : [{ kind: 'held' }];
    const begun = [...this.#entries].filter(({ hasBegun }) => hasBegun);
    return this.#refusalBy([...held, ...this.#options.unfinished(), ...begun], { kind, pipeline });
  }

  #refusalBy(others: readonly Activity[], beginning: Activity & { readonly kind: Operation }): Error | null {
    const [other] = judged('refuse', beginning, others);
    if (other === undefined) return null;
    const { kind, name, pipeline } = other;
    switch (kind) {
      case 'held':
        return new RangeError(`${this.#heldFor}`);
      case 'unreprocessed':
        return new Error(`pipeline ${pipeline} is being reprocessed: wait until it runs again`);
      case 'conversion':
        return new RangeError(
          `pipeline ${pipeline} is being upgraded: wait until it runs here. "threadkeeper status" says why`,
        );
      case 'reload':
        return new Error('another reload of the pipelines is in progress: try again when it has finished');
      case 'redrive':
      case 'dryRedrive':
        return new Error(`pipeline ${pipeline} already has a redrive in progress: wait until it finishes`);
      case 'copy':
        return new Error('events move is copying topics: wait until it finishes');
      default:
        return new Error(`${name} is in progress: wait until it finishes`);
    }
  }

  /** Runs something short while no operation changes the pipelines. @param name  for messages */
  chore<Result>(name: string, task: () => Promise<Result>): Promise<Result> {
    return this.run('chore', task, { name });
  }

  /** Whether one has begun, or waits to. */
  has(kind: Operation): boolean {
    return [...this.#entries].some((entry) => entry.kind === kind);
  }

  /** Waits for the present claims of one kind. Default: for all that take turns. Never rejects. */
  async untilReleased(kind?: Operation): Promise<void> {
    const all = [...this.#entries];
    const awaited =
      kind === undefined ? judged('wait', { kind: 'chore' }, all) : all.filter((one) => one.kind === kind);
    await Promise.all(awaited.map(({ released }) => released));
  }
}

/** Those of the others that have this verdict for the operation. */
function judged<Other extends Activity>(
  verdict: Verdict,
  { kind, pipeline }: Activity & { readonly kind: Operation },
  others: readonly Other[],
): readonly Other[] {
  const hasCommonPipeline = (other: Other): boolean =>
    pipeline === undefined || other.pipeline === undefined || other.pipeline === pipeline;
  return others.filter((other) => verdictOf(kind, other.kind) === verdict && hasCommonPipeline(other));
}
