/**
 * What the manual promises of timers, tasks and streams (docs/state.md, requests.md). A key's state lists its events, timers
 * and outcomes in the order of their commits, so the auditor replays that list.
 */

import {
  acknowledged,
  at,
  between,
  CHUNKS,
  type Chunk,
  covers,
  type History,
  isBefore,
  isCalm,
  isLasting,
  jumpedIn,
  type Line,
  mayBeErased,
  type Posting,
  type Rules,
  timeOf,
} from './history.ts';
import { finalReadsOf, MOMENT_MS, postsOf, type Read, readsOf, replaysOf } from './ledger.ts';

/** The lines of a read, each with the event that has caused it. */
function postingsIn(history: History, { lines }: Read): (Line & { readonly posting: Posting })[] {
  return lines.flatMap((line) => {
    const posting = postsOf(history).get(line.id)?.given;
    return posting === undefined ? [] : [{ ...line, posting }];
  });
}

export function replayTimers(history: History, read: Read): { readonly set: string[]; readonly unexpected: string[] } {
  const set = new Map<string, string>();
  const unexpected: string[] = [];
  for (const { type, id, posting } of postingsIn(history, read)) {
    const { timer } = posting;
    if (timer === undefined || type === 'outcome') continue;
    if (type === 'timer' && set.get(timer.name) !== id) unexpected.push(id);
    if (type === 'event' && timer.afterMs !== null) set.set(timer.name, id);
    else set.delete(timer.name);
  }
  return { set: [...set.values()], unexpected };
}

function replayTasks(history: History, read: Read): { readonly open: string[]; readonly unexpected: string[] } {
  const open: { readonly id: string; readonly name: string; isAborted: boolean }[] = [];
  const unexpected: string[] = [];
  for (const line of postingsIn(history, read)) {
    const { task } = line.posting;
    if (task === undefined) continue;
    if (line.type === 'event') {
      for (const one of open) one.isAborted ||= one.name === task.name;
      if (task.work !== null) open.push({ id: line.id, name: task.name, isAborted: false });
    }
    if (line.type !== 'outcome') continue;
    const index = open.findIndex(({ id }) => id === line.id);
    const [ended] = index < 0 ? [] : open.splice(index, 1);
    const hasCause = {
      done: history.attempts.some(({ id, part, how }) => id === line.id && part === 'task' && how === 'returned'),
      cancelled: ended?.isAborted,
      failed: task.work !== null && isLasting(task.work),
    }[line.result];
    if (ended === undefined || !hasCause) unexpected.push(`${line.id} ${line.result}`);
  }
  return { open: open.map(({ id }) => id), unexpected };
}

/** Follows a stream as the manual's browser does. */
function* faultsInStream(chunks: readonly Chunk[]): Iterable<string> {
  const tasks = new Map<string | null, Chunk[]>();
  const ended = new Set<string | null>();
  for (const chunk of chunks) {
    const { task, type, data } = chunk;
    const kept = ended.has(task) && type !== 'reset' ? [] : (tasks.get(task) ?? []);
    if (type === 'data' && data !== kept.length) yield `${task} has the chunk ${data} after ${kept.length} others`;
    if (type === 'end' && data === 'done' && kept.length !== CHUNKS) yield `${task} is done with ${kept.length} chunks`;
    if (type === 'data') tasks.set(task, [...kept, chunk]);
    if (type === 'reset') tasks.set(task, kept.slice(0, kept.findIndex(({ id }) => id === data) + 1));
    if (type === 'reset' && task === null) tasks.clear();
    if (type === 'end') ended.add(task);
    else ended.delete(task);
  }
}

export const TIMER_AND_TASK_RULES: Rules = {
  *'a timer fires once, unless it was replaced or cancelled'(history) {
    for (const read of readsOf(history))
      for (const id of replayTimers(history, read).unexpected)
        yield `${read.key} got the timer of ${id}, which was not set`;
    for (const read of finalReadsOf(history))
      for (const id of replayTimers(history, read).set) yield `${read.key} never got the timer of ${id}`;
  },

  *'a timer does not fire early'(history) {
    for (const line of readsOf(history).flatMap(({ lines }) => lines)) {
      if (line.type !== 'timer' || line.earlyMs === 0) continue;
      // The clock may have been set back between the time that it came due and its call.
      const [post, call] = [
        postsOf(history).get(line.id),
        history.attempts.findLast(({ id, part }) => id === line.id && part === 'timer'),
      ];
      const jumpedMs = post && call ? jumpedIn(history, between(post, call)) : 0;
      if (line.earlyMs > jumpedMs) yield `${line.id} was ${line.earlyMs} ms early`;
    }
  },

  *'an event that was stored before a timer came due goes first'(history) {
    for (const read of finalReadsOf(history))
      for (const [index, { type, id, posting }] of postingsIn(history, read).entries()) {
        const setter = postsOf(history).get(id);
        if (type !== 'timer' || setter === undefined) continue;
        // The timer was set no earlier than its event was sent. Wall clocks have whole milliseconds.
        const due = at(setter.began + (posting.timer?.afterMs ?? 0) - jumpedIn(history, between(setter, read)) - 1);
        const handled = read.lines.slice(0, index).map((line) => line.id);
        for (const late of read.lines
          .slice(index)
          .filter((line) => line.type === 'event' && !handled.includes(line.id))) {
          const post = postsOf(history).get(late.id);
          if (post?.outcome !== 'acknowledged' || isLasting(post.given) || !isBefore(post, due)) continue;
          if (!post.given.delayMs && replaysOf(history, post, read).length === 0)
            yield `the timer of ${id} has overtaken ${late.id}`;
        }
      }
  },

  *'a task has one outcome, which has a cause'(history) {
    for (const read of readsOf(history))
      for (const what of replayTasks(history, read).unexpected) yield `${read.key} got the outcome ${what}`;
    for (const read of finalReadsOf(history))
      for (const id of replayTasks(history, read).open) yield `${read.key} never got the outcome of ${id}`;
  },

  *'what is committed never runs again'(history) {
    const partOf = { event: 'handle', timer: 'timer', outcome: 'task' };
    for (const read of readsOf(history))
      for (const attempt of history.attempts.filter((one) => one.key === read.key && isBefore(read, one))) {
        const post = postsOf(history).get(attempt.id);
        if (post === undefined || replaysOf(history, post, attempt).length > 0) continue;
        if (read.lines.some(({ type, id }) => id === attempt.id && partOf[type] === attempt.part))
          yield `${attempt.part} of ${attempt.id} began ${timeOf(attempt)}, after a read ${timeOf(read)}`;
      }
  },

  *'a stream shows a task that runs while it is followed'(history) {
    for (const follow of acknowledged(history, 'follow')) {
      if (follow.value.length > 0 || !isCalm(history, follow) || mayBeErased(history, follow, follow)) continue;
      for (const attempt of history.attempts.filter((one) => covers(follow, one) && one.how === 'returned')) {
        const isWithin = attempt.ended > follow.began + MOMENT_MS && attempt.ended < follow.ended - MOMENT_MS;
        if (isWithin && ['task', 'run'].includes(attempt.part))
          yield `${follow.key} ${timeOf(follow)} has nothing of ${attempt.id}`;
      }
    }
  },

  *'a stream has each chunk once, and in order'(history) {
    for (const follow of acknowledged(history, 'follow')) {
      if (follow.pipeline === null || mayBeErased(history, follow, follow)) continue;
      for (const fault of faultsInStream(follow.value))
        yield `${follow.key} ${timeOf(follow)}: ${fault}: ${JSON.stringify(follow.value)}`;
    }
  },
};
