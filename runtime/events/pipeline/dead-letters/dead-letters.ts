/**
 * The dead letters of one pipeline. The last `DEAD_LETTERS_MAX` are kept in memory; older ones are only counted, and a
 * restart forgets all. If the pipeline has a topic for dead letters, all of them go there too.
 *
 * `settlement.ts` writes those of events with an offset, together with the offset; `writeDeadLetters` writes the others.
 */

import type { DeadLetter, FailureCause } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { deadLetterEvent } from '../../../../core/events/results/dead-letter.ts';
import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { CauseLog } from '../../shared/pipeline-log.ts';
import type { Seams } from '../../shared/seams.ts';
import { publishWithRetries, type Topic } from '../topic.ts';
import type { Topics } from '../topics.ts';

export const DEAD_LETTERS_MAX = 1000;

interface DeadLettersOptions {
  readonly hooks: HookTable;
  readonly log: PluginLog;
  /** Null: they are kept in memory only. */
  readonly topic: Topic | null;
}

export class DeadLetters {
  #topic: Topic | null;
  readonly #hooks: HookTable;
  readonly #log: CauseLog;
  #letters: DeadLetter[] = [];
  #count = 0;

  constructor({ hooks, log, topic }: DeadLettersOptions) {
    this.#hooks = hooks;
    this.#log = new CauseLog(log);
    this.#topic = topic;
  }

  get topic(): Topic | null {
    return this.#topic;
  }

  /** Changes the topic for later dead letters. Those in memory stay. */
  redirect(topic: Topic | null): void {
    this.#topic = topic;
  }

  /** Number since the start, including forgotten and redriven ones. */
  get count(): number {
    return this.#count;
  }

  /** Keeps a dead letter, calls the hook, and logs it. */
  add(letter: DeadLetter): void {
    this.#count += 1;
    this.#letters.push(letter);
    // Trimmed only now and then, so that many dead letters do not move the whole list each time.
    if (this.#letters.length >= 2 * DEAD_LETTERS_MAX) this.#letters = this.#letters.slice(-DEAD_LETTERS_MAX);
    this.#hooks.deadLettered.call(letter);
    this.#log.warn(`dead letter ${this.#count}`, letter.cause);
  }

  /** Those in memory, oldest first. */
  list(): readonly DeadLetter[] {
    return this.#letters.slice(-DEAD_LETTERS_MAX);
  }

  /** Removes dead letters that were redriven. */
  remove(letters: ReadonlySet<DeadLetter>): void {
    this.#letters = this.#letters.filter((letter) => !letters.has(letter));
  }
}

interface DeadLetterTarget {
  readonly pipeline: string;
  readonly topics: Topics;
  readonly letters: DeadLetters;
}

/**
 * The dead letter as an event that its topic accepts. An event that cannot be nested is included as text. If the result is
 * too large, it goes without the stack; if it still is, without the event, which remains where the dead letter says.
 */
export function deadLetterEventFor(
  letter: DeadLetter,
  { pipeline, topics, letters: { topic } }: DeadLetterTarget,
): CloudEvent {
  const { stack: _, ...bare } = letter.cause;
  const holding = (event: unknown, cause: FailureCause): CloudEvent =>
    topics.complete({ ...deadLetterEvent(letter), data: { ...letter, event, cause } }, `/pipelines/${pipeline}`);
  const fits = (event: CloudEvent): boolean => topic === null || topic.faultOf(event) === null;
  for (const content of [() => letter.event, () => textOf(letter.event)]) {
    for (const cause of [letter.cause, bare]) {
      const event = holding(content(), cause);
      if (fits(event)) return event;
    }
  }
  return holding(null, letter.cause);
}

/**
 * Writes dead letters of events without an offset: to their topic first, then to memory. Resolves once that is done. Those
 * that the topic does not accept are kept in memory only, and logged. Rejects with the signal's reason.
 */
export async function writeDeadLetters(
  lost: readonly DeadLetter[],
  { seams, signal, ...target }: DeadLetterTarget & { readonly seams: Seams; readonly signal: AbortSignal },
): Promise<void> {
  const { topics, letters } = target;
  const { topic } = letters;
  const events = topic === null ? [] : lost.map((letter) => deadLetterEventFor(letter, target));
  const warn = (message: string): void => seams.log.warn(`dead letters are kept in memory only: ${message}`);
  if (topic?.canPrepare === true) {
    await publishWithRetries(events, { topic, seams }, signal).catch((error: unknown) => {
      signal.throwIfAborted();
      warn(String(error));
    });
  } else if (topic !== null) {
    const later = events.map((event) => ({ topic, event }));
    for (const { message } of await topics.publishLater(later, signal)) warn(message);
  }
  signal.throwIfAborted();
  for (const letter of lost) letters.add(letter);
}

function textOf(event: unknown): string {
  try {
    return JSON.stringify(event) ?? String(event);
  } catch {
    return String(event);
  }
}
