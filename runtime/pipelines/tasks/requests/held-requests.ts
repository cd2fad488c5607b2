/**
 * The requests with `staysOpen` whose events are dead letters (E330).
 *
 *     a dead letter ──▶ onTask hears of it ──▶ { redrive: true } ─┬─▶ the redriven event replies, or is a dead letter again
 *                                                                 └─▶ no such letter: the task ends as `discarded`
 *
 * Any redrive removes the letter's note in its own commit. So a note that outlasts our redrive has lost its letter.
 * `{ redrive: false }` discards the letter, which leaves the note. So it takes the second path, unless another redrive came first.
 */

import type { Reply } from '../../../../core/events/results/reply.ts';
import { afterReply, requestFailure, taskReplyId } from '../../../../core/events/task-requests/task-reply.ts';
import type { StoredTask } from '../../../../core/events/tasks/task-record.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { retry } from '../../../kit/retry.ts';
import type { SinkContext } from '../../base/handler/sink-context.ts';
import type { Draft } from '../../event-path/commit/draft.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import type { Tasks } from '../tasks.ts';
import type { RequestPeers } from './request-peers.ts';

/** An upper bound on the records of one report: the task, and the two notes of its outcome. */
const REPORT_RECORDS = 8;

interface HeldRequestsOptions extends SinkContext {
  readonly intake: Pick<Intake, 'pipeline'>;
  readonly tasks: Pick<Tasks, 'attempts' | 'records'>;
  readonly peers: Pick<RequestPeers, 'redrive' | 'stagesOf' | 'otherPools'>;
  readonly lookFor: (taskId: string) => void;
}

type Letter = NonNullable<StoredTask['letter']>;
/** By task id. */
type Letters = Map<string, Letter>;

export class HeldRequests {
  readonly #options: HeldRequestsOptions;
  /** By replier. A redrive reads all its dead letters, so those that gather during one share the next. */
  readonly #wanted = new Map<string, Letters>();
  /** The dead letters that a redrive has already searched for. Each stays until its task is checked again. */
  readonly #searched: Letters = new Map();

  constructor(options: HeldRequestsOptions) {
    this.#options = options;
  }

  onLetter(task: StoredTask, reply: Reply): void {
    const { tasks, onChange } = this.#options;
    const letterId = reply.error?.letterId ?? '';
    if (task.letter?.id !== letterId) {
      const add = (stored: StoredTask, draft: Draft): void =>
        tasks.records.reportLetter(stored, letterId, afterReply(task, reply), draft);
      tasks.records.write(task, { count: REPORT_RECORDS, isRetried: true, add }, () => {});
      queueMicrotask(onChange);
    } else if (this.#searched.get(task.id)?.id === letterId) {
      const why = task.letter.discards
        ? 'its caller has discarded its dead letter, as for a corrected event'
        : 'it has no dead letter to redrive';
      tasks.attempts.conclude(task, requestFailure('discarded', why));
    } else if (task.letter.isToRedrive) this.#want(task.request?.pipeline ?? '', task.id, task.letter);
  }

  onLooked(taskId: string): void {
    this.#searched.delete(taskId);
  }

  #want(replier: string, taskId: string, letter: Letter): void {
    const wanted = this.#wanted.get(replier) ?? new Map();
    this.#wanted.set(replier, wanted);
    if (wanted.size === 0) queueMicrotask(() => this.#redriveAll(replier, wanted).catch(() => {})); // closed
    wanted.set(taskId, letter);
  }

  async #redriveAll(replier: string, wanted: Letters): Promise<void> {
    while (wanted.size > 0) {
      const batch = [...wanted];
      for (const discards of [false, true]) {
        const taskIds = batch.flatMap(([taskId, letter]) => ((letter.discards ?? false) === discards ? taskId : []));
        if (taskIds.length > 0) await this.#redrive(replier, taskIds, discards);
      }
      for (const [taskId, letter] of batch) {
        wanted.delete(taskId);
        this.#searched.set(taskId, letter);
        this.#options.lookFor(taskId);
      }
    }
  }

  async #redrive(replier: string, taskIds: readonly string[], discards: boolean): Promise<void> {
    const { intake, peers, seams, signal } = this.#options;
    const replyIds = new Set(taskIds.map((taskId) => taskReplyId({ caller: intake.pipeline, taskId })));
    let problem = '';
    const onFailure = (error: unknown): void => {
      if (problem !== messageOf(error) && !signal.aborted)
        seams.log.warn(`${taskIds.length} requests to ${replier} wait for their redrive: ${messageOf(error)}`);
      problem = messageOf(error);
    };
    const redrive = async (): Promise<void> => {
      const mirrored = peers.otherPools?.repliersOf(replier).map((peer) => peer.intake) ?? [];
      await (mirrored.length > 0 ? peers.otherPools : peers)?.redrive(replier, replyIds, discards);
      // Another process may have redriven them.
      for (const { store } of [...peers.stagesOf(replier), ...mirrored]) await store.query(() => {});
    };
    await retry(redrive, { time: seams, signal, passes: () => true, onFailure });
  }
}
