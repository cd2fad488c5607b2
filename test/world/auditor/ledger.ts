/**
 * What the manual promises of events and state (docs/events.md, handlers.md). The ledger appends each event to its
 * key's state, and emits it to the mirror, which does the same.
 */

import { mayBeHeldUp } from './excuses.ts';
import {
  acknowledged,
  between,
  type Call,
  type History,
  isBefore,
  isLasting,
  jumpedIn,
  type Line,
  mayBeBetween,
  mayBeErased,
  mayHaveExpired,
  overlap,
  possible,
  type Rules,
  type Span,
  type Survey,
  stopsOf,
  timeOf,
  warningsIn,
} from './history.ts';

const pipeline = 'ledger';
export const MOMENT_MS = 2000;

export interface Read extends Span {
  readonly key: string;
  readonly lines: readonly Line[];
}

/** Each state that a caller has seen: by `stateOf`, or in a reply. */
export function readsOf(history: History): Read[] {
  const calls = [...acknowledged(history, 'state', { pipeline }), ...acknowledged(history, 'post')];
  return calls.flatMap((call) => {
    // A repeated request gets the reply to its first try.
    const first = call.name === 'post' ? postsOf(history).get(call.given.id) : call;
    return call.value === undefined ? [] : [{ ...call, began: (first ?? call).began, lines: call.value }];
  });
}

export function finalReadsOf({ surveys }: History): (Read & { readonly survey: Survey })[] {
  return surveys.flatMap((survey) =>
    Object.entries(survey.ledger).map(([key, { lines }]) => ({ ...survey, key, lines, survey })),
  );
}

const POSTS = new WeakMap<History, Map<string, Call<'post'>>>();

/** By id. The tries of a repeated request count as one call. */
export function postsOf(history: History): ReadonlyMap<string, Call<'post'>> {
  const known = POSTS.get(history);
  if (known !== undefined) return known;
  const posts = new Map<string, Call<'post'>>();
  for (const post of possible(history, 'post')) {
    const first = posts.get(post.given.id);
    if (first?.outcome !== 'acknowledged') posts.set(post.given.id, { ...post, began: (first ?? post).began });
  }
  POSTS.set(history, posts);
  return posts;
}

export function eventsIn(lines: readonly Line[]): string[] {
  return lines.filter(({ type }) => type === 'event').map(({ id }) => id);
}

/** The seeks that may have made the pipeline read an event again. */
export function replaysOf(history: History, post: Span, read: Span): Call<'seek'>[] {
  return possible(history, 'seek', { pipeline }).filter(
    (seek) => seek.given.to !== 'end' && mayBeBetween(post, seek, read),
  );
}

/** A seek back clears the waiting events before its offset, unless they are still delayed. */
function maySkip(history: History, seek: Call<'seek'>, post: Call<'post'>): boolean {
  if (seek.given.to !== 'back') return seek.given.to === 'end';
  const isDelayed = seek.ended < post.began + (post.given.delayMs ?? 0) - jumpedIn(history, between(post, seek)) - 1;
  // After another seek at the same time, it may go forward. A move gives events other offsets.
  const isUnsure = possible(history, 'seek', { pipeline }).some((other) => other !== seek && overlap(other, seek));
  return !isDelayed || isUnsure || history.onKafkaSince < seek.ended;
}

/** Whether its handler had returned so long before the call, and so far from any fault or stop, that the result was committed. */
function isCommittedBefore(history: History, post: Call<'post'>, call: Span): boolean {
  return history.attempts
    .filter(({ part, id, how }) => part === 'handle' && id === post.given.id && how === 'returned')
    .some((attempt) => {
      const commit = { ...attempt, ended: attempt.ended + MOMENT_MS };
      const meetsStop = stopsOf(history).some((stop) => overlap(stop, commit));
      return isBefore(commit, call) && !meetsStop && !mayBeHeldUp(history, commit);
    });
}

/** Whether an operator or retention may have removed the event before it was handled, or its effect afterwards. */
function mayBeGone(history: History, post: Call<'post'>, read: Span): boolean {
  const drops = possible(history, 'drop', post).filter(({ given }) => (given.id ?? post.given.id) === post.given.id);
  const skips = possible(history, 'seek', { pipeline }).filter((seek) => maySkip(history, seek, post));
  if (mayHaveExpired(history, post, read, false)) return true;
  const mayRemove = (call: Span): boolean => mayBeBetween(post, call, read) && !isCommittedBefore(history, post, call);
  return mayBeErased(history, post, read) || [...drops, ...skips].some(mayRemove);
}

function ackedPostsOf(history: History, key: string): Call<'post'>[] {
  return [...postsOf(history).values()].filter((post) => post.key === key && post.outcome === 'acknowledged');
}

function count(ids: readonly string[], id: string): number {
  return ids.filter((one) => one === id).length;
}

function isPrefix(short: readonly Line[], long: readonly Line[]): boolean {
  return JSON.stringify(short) === JSON.stringify(long.slice(0, short.length));
}

export const LEDGER_RULES: Rules = {
  *'only what was sent takes effect'(history) {
    for (const read of readsOf(history))
      for (const { id } of read.lines) {
        const post = postsOf(history).get(id);
        if (post?.key !== read.key || isBefore(read, post))
          yield `${read.key} has ${id} ${timeOf(read)}, which was refused, lost by a restore or never sent to it`;
      }
  },

  *'an event takes effect at most once'(history) {
    for (const read of readsOf(history)) {
      const ids = eventsIn(read.lines);
      for (const id of new Set(ids)) {
        const post = postsOf(history).get(id);
        if (post !== undefined && count(ids, id) > 1 + replaysOf(history, post, read).length)
          yield `${read.key} has ${id} ${count(ids, id)} times ${timeOf(read)}`;
      }
    }
  },

  *'an acknowledged event takes effect, or is a dead letter'(history) {
    for (const read of finalReadsOf(history))
      for (const post of ackedPostsOf(history, read.key)) {
        const { id } = post.given;
        const ids = [...eventsIn(read.lines), ...read.survey.letters.map((letter) => letter.id)];
        if (!ids.includes(id) && !mayBeGone(history, post, read)) yield `${read.key} has lost ${id}`;
      }
  },

  *'only what keeps failing is a dead letter, and only until its redrive'(history) {
    for (const survey of history.surveys)
      for (const { pipeline: where, id, cause } of survey.letters) {
        // digests.ts and streams.ts judge these.
        if (where === 'digest' || survey.streams !== undefined) continue;
        // The steps send events and starts to runs that may have ended.
        if (where !== pipeline && /event "\w+" (is unread|starts nothing): /.test(cause)) continue;
        const post = postsOf(history).get(id);
        if (where !== pipeline || post === undefined || !isLasting(post.given) || survey.isRepaired) {
          yield `${where} has the dead letter ${id}: ${cause}`;
          continue;
        }
        const ids = [...eventsIn(survey.ledger[post.key]?.lines ?? []), ...survey.letters.map((one) => one.id)];
        if (count(ids, id) > 1 + replaysOf(history, post, survey).length)
          yield `${id} is a dead letter, and is also handled or another dead letter`;
      }
  },

  *'a key keeps its order'(history) {
    for (const read of readsOf(history)) {
      const ids = eventsIn(read.lines);
      // A redriven or delayed event runs after later ones. A parked one holds them up.
      const posts = [...postsOf(history).values()].filter(
        ({ key, given }) => key === read.key && (history.parks || !isLasting(given)) && !given.delayMs,
      );
      for (const later of posts.filter(({ given }) => ids.includes(given.id)))
        for (const earlier of posts.filter((one) => one.outcome === 'acknowledged' && isBefore(one, later))) {
          const isInOrder = ids.slice(0, ids.indexOf(later.given.id)).includes(earlier.given.id);
          // What an operator has removed may come back with a seek, but in no other way.
          const mayBeLate = !ids.includes(earlier.given.id) || replaysOf(history, earlier, read).length > 0;
          if (!isInOrder && !(mayBeLate && mayBeGone(history, earlier, read)))
            yield `${read.key} has ${later.given.id} without ${earlier.given.id} before it, ${timeOf(read)}`;
        }
    }
  },

  *'what a read has shown stays'(history) {
    const reads = readsOf(history);
    for (const first of reads)
      for (const second of reads.filter((one) => one.key === first.key && isBefore(first, one)))
        if (!isPrefix(first.lines, second.lines) && !mayBeErased(history, { ...first, pipeline }, second))
          yield `${first.key} was ${JSON.stringify(first.lines)} ${timeOf(first)}, and ${JSON.stringify(second.lines)} ${timeOf(second)}`;
  },

  *'a reply has the state after its event'(history) {
    for (const { given, value, key } of acknowledged(history, 'post'))
      if (value !== undefined && value.at(-1)?.id !== given.id)
        yield `${given.id} of ${key} got the reply ${JSON.stringify(value)}`;
  },

  *'a delayed event does not begin early'(history) {
    for (const attempt of history.attempts.filter(({ part }) => part === 'handle')) {
      const post = postsOf(history).get(attempt.id);
      if (
        post?.given.delayMs &&
        attempt.began < post.began + post.given.delayMs - jumpedIn(history, between(post, attempt)) - 1
      )
        yield `${attempt.id} began ${timeOf(attempt)}, though it was sent ${timeOf(post)} with a delay of ${post.given.delayMs} ms`;
    }
  },

  *'a cancelled event never starts'(history) {
    for (const drop of acknowledged(history, 'drop', { pipeline }))
      for (const attempt of history.attempts.filter((one) => one.part === 'handle' && isBefore(drop, one))) {
        const post = postsOf(history).get(attempt.id);
        if (post?.key !== drop.key || !isBefore(post, drop) || (drop.given.id ?? attempt.id) !== attempt.id) continue;
        const isBroughtBack = isLasting(post.given) || replaysOf(history, post, attempt).length > 0;
        // Another process learns of the cancel a moment later.
        const isOnItsWay =
          attempt.began > history.onKafkaSince &&
          (attempt.began < drop.ended + MOMENT_MS || mayBeHeldUp(history, between(drop, attempt)));
        if (!isBroughtBack && !isOnItsWay)
          yield `${attempt.id} began ${timeOf(attempt)}, after its cancel ${timeOf(drop)}`;
      }
  },

  *'a seek to the start repeats what was handled'(history) {
    if (history.trimmedSince < Infinity) return;
    for (const seek of acknowledged(history, 'seek', { pipeline }).filter(({ given }) => given.to === 'start'))
      for (const final of finalReadsOf(history)) {
        const isCancelled = possible(history, 'drop', { pipeline, key: final.key }).length > 0;
        if (isCancelled && warningsIn(history, between(seek, final), /a cancel still covers/).length > 0) continue;
        const before = readsOf(history).findLast((read) => read.key === final.key && isBefore(read, seek));
        for (const post of ackedPostsOf(history, final.key)) {
          const { id } = post.given;
          const times = count(eventsIn(before?.lines ?? []), id);
          // The pipeline remembers a request, and takes it for a duplicate.
          if (times === 0 || post.value !== undefined || mayBeGone(history, post, final)) continue;
          if (count(eventsIn(final.lines), id) <= times) yield `the seek ${timeOf(seek)} has not repeated ${id}`;
        }
      }
  },

  *'an emitted event arrives once, and in order'(history) {
    for (const read of finalReadsOf(history)) {
      const erases = possible(history, 'erase', { key: read.key });
      const isSafe = (id: string): boolean =>
        erases.every((erase) => isBefore(erase, postsOf(history).get(id) ?? read));
      const [sent, arrived] = [read.lines, read.survey.mirror[read.key] ?? []].map((lines) =>
        eventsIn(lines).filter(isSafe).join(' '),
      );
      if (sent !== arrived) yield `${read.key} has emitted [${sent}], and the mirror has [${arrived}]`;
    }
  },

  *'stateOf, states and entries agree'({ surveys }) {
    for (const [key, { lines, listed, entries }] of surveys.flatMap(({ ledger }) => Object.entries(ledger))) {
      if (JSON.stringify(lines) !== JSON.stringify(listed))
        yield `${key} has ${JSON.stringify(lines)}, and is listed with ${JSON.stringify(listed)}`;
      if (eventsIn(lines).join() !== entries.join())
        yield `${key} has the events [${eventsIn(lines)}], and the entries [${entries}]`;
    }
  },
};
