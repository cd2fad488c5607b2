/** What the manual promises for all kinds of work: of erasing, pauses, limits, consumers and reads, and that all work ends. */

import { excuseForRepeat, meetsDeathOfPeer } from './excuses.ts';
import {
  type Attempt,
  acknowledged,
  type Call,
  CHILDREN,
  covers,
  type History,
  isBefore,
  isLasting,
  mayBeBetween,
  mayBeErased,
  mayHaveExpired,
  type NotErased,
  overlap,
  possible,
  type Rules,
  type Span,
  stopsOf,
  TENANT_SLOTS,
  timeOf,
  WORKFLOWS,
} from './history.ts';
import { postsOf, readsOf, replaysOf } from './ledger.ts';
import { hasEnded, seenRunsOf, startOf } from './runs.ts';

/** Less than a third of the smallest reserve (docs/limits.md#when-the-disk-fills-up). */
const LAST_BYTES = 5 * 2 ** 20;
/** A process notices within this time that another program has filled its disk. */
const DISK_LOOK_MS = 1100;

const CONSUMER_COMMIT_MS = 1000;

/** Until every producer knows of a growth. */
const GROWTH_MS = 60_000;

function causeOf(history: History, id: string): Call<'post' | 'start'> | undefined {
  return postsOf(history).get(id) ?? startOf(history, id);
}

/** Wherever the id of a piece of work has shown up. */
function sightingsOf(history: History): (Span & { readonly key: string; readonly id: string; readonly as: string })[] {
  const mirrored = history.surveys.flatMap((survey) =>
    Object.entries(survey.mirror).map(([key, lines]) => ({ ...survey, key, lines })),
  );
  const letters = history.surveys.flatMap((survey) =>
    survey.letters.map(({ id }) => ({ ...survey, id, key: causeOf(history, id)?.key ?? '', as: 'a dead letter' })),
  );
  // A consumer may have read ahead.
  const attempts = history.attempts.map((attempt) => {
    const subscriptions = possible(history, 'consume').filter(
      (one) => attempt.part === 'consume' && overlap(one, attempt),
    );
    return { ...attempt, began: Math.min(attempt.began, ...subscriptions.map(({ began }) => began)), as: attempt.part };
  });
  return [
    ...[...readsOf(history), ...mirrored].flatMap((read) => read.lines.map(({ id }) => ({ ...read, id, as: 'state' }))),
    ...seenRunsOf(history).map((seen) => ({ ...seen, as: 'a run' })),
    ...letters,
    ...attempts,
  ];
}

/** The pairs of attempts that ran at once in one process. */
function* concurrent(attempts: readonly Attempt[]): Iterable<readonly [Attempt, Attempt[]]> {
  for (const one of attempts)
    yield [
      one,
      attempts.filter(({ process, began, ended }) => process === one.process && began < one.began && ended > one.began),
    ];
}

/** An erase does not cover the data of a job that the running release lacks, and says so. */
function leavesTopic(left: readonly NotErased[], topic: string): boolean {
  return left.some(
    ({ kind, detail }) => ['topics', 'pipeline'].includes(kind) && detail.split(/[ ,.]+/).includes(topic),
  );
}

function tenantOf({ key }: Attempt): string {
  return key.slice(0, key.indexOf('/') + 1);
}

/** As in Kafka, a consumer that lags while a topic grows there can get a key's events out of order (docs/apache-kafka.md). */
function mayHaveChangedPartition({ growths, onKafkaSince }: History, post: Span, later: Span): boolean {
  return growths.some((at) => at > onKafkaSince && at < later.began && post.began < at + GROWTH_MS);
}

/** Its caller may repeat a request, and so does its process if the owner of the data directory changes (docs/requests.md). */
function mayBeStoredTwice(history: History, id: string): boolean {
  const tries = possible(history, 'post').filter(({ given }) => given.id === id && given.isRequest);
  const stops = history.isAlone ? [] : stopsOf(history);
  return tries.length > 1 || tries.some((one) => stops.some((stop) => overlap(stop, one)));
}

function consumedIn({ attempts }: History): Attempt[] {
  return attempts.filter(({ part }) => part === 'consume');
}

/** A consumer commits an offset now and then, and only once it has finished the earlier events. */
function untilCommitted(history: History, attempt: Attempt): Attempt {
  const postOf = (one: Attempt): Span => postsOf(history).get(one.id) ?? one;
  const earlier = consumedIn(history).filter(
    (one) => one.process === attempt.process && one.id !== attempt.id && !isBefore(postOf(attempt), postOf(one)),
  );
  const lastEnds = new Map(earlier.map(({ id, how, ended }) => [id, how === 'returned' ? ended : Infinity]));
  return { ...attempt, ended: Math.max(attempt.ended, ...lastEnds.values()) + CONSUMER_COMMIT_MS };
}

function excuseForRedelivery(history: History, last: Attempt): string | undefined {
  const open = untilCommitted(history, last);
  // A guest in a data directory commits through the owner.
  const hasLostOwner = history.onKafkaSince > 0 && meetsDeathOfPeer(history, open);
  return (
    excuseForRepeat(history, open) ?? (hasLostOwner ? "a consumer's repeat after the death of the owner" : undefined)
  );
}

export const OPERATION_RULES: Rules = {
  *'what is erased stays erased'(history) {
    const sightings = sightingsOf(history);
    for (const erase of acknowledged(history, 'erase'))
      for (const seen of sightings.filter(({ key, began }) => covers(erase, { key }) && began > erase.ended)) {
        const cause = causeOf(history, seen.id);
        if (cause === undefined || !covers(erase, cause) || !isBefore(cause, erase)) continue;
        // Kafka keeps the records, for a consumer or a seek.
        const isReadAgain = seen.as === 'consume' || replaysOf(history, cause, seen).length > 0;
        const isKept = erase.value.left.some(({ kind }) => kind === 'external') && isReadAgain;
        if (!isKept && !leavesTopic(erase.value.left, String(cause.pipeline)))
          yield `${seen.id} of ${seen.key} is back as ${seen.as} ${timeOf(seen)}, after the erase ${timeOf(erase)}`;
      }
  },

  *'no file has what is erased, unless the result says so'(history) {
    for (const erase of acknowledged(history, 'erase'))
      for (const file of erase.value.files) {
        const { left } = erase.value;
        const [, topic = ''] = /\/(?:events|stores)\/(\w+)/.exec(file) ?? [];
        if (!leavesTopic(left, topic) && !left.some(({ kind, detail }) => kind === 'file' && detail.includes(file)))
          yield `after the erase of ${erase.key} ${timeOf(erase)}: ${file}, with ${JSON.stringify(left)}`;
      }
  },

  *'a paused pipeline begins no new work'(history) {
    for (const pause of acknowledged(history, 'pause'))
      for (const attempt of history.attempts.filter((one) => covers(pause, one) && one.part !== 'consume')) {
        if (pause.given.only === 'tasks' && (attempt.part === 'handle' || attempt.part === 'timer')) continue;
        const cause = causeOf(history, attempt.id);
        const calls = [...possible(history, 'resume', attempt), ...possible(history, 'pause', attempt)];
        const mayHaveEnded = calls.some(
          (call) =>
            !('only' in call.given && call.given.only === pause.given.only) && mayBeBetween(pause, call, attempt),
        );
        if (cause !== undefined && isBefore(pause, cause) && !mayHaveEnded)
          yield `${attempt.part} of ${attempt.id} began ${timeOf(attempt)}, in the pause ${timeOf(pause)}`;
      }
  },

  *'a key runs one event or job at a time'({ attempts }) {
    const serial = attempts.filter(({ part }) => ['handle', 'timer', 'run', 'bill', 'consume'].includes(part));
    const queueOf = ({ pipeline, key, part }: Attempt): string => `${pipeline} ${key} ${part === 'consume'}`;
    for (const [one, running] of concurrent(serial))
      for (const other of running.filter((attempt) => queueOf(attempt) === queueOf(one)))
        yield `${one.part} of ${one.id} began ${timeOf(one)}, while ${other.part} of ${other.id} ran`;
  },

  *'a tenant keeps to its limit'({ attempts }) {
    for (const [one, running] of concurrent(attempts.filter(({ pipeline }) => pipeline === 'report')))
      if (running.filter((other) => tenantOf(other) === tenantOf(one)).length >= TENANT_SLOTS)
        yield `${one.id} began ${timeOf(one)}, beside ${running.map(({ id }) => id).join(', ')}`;
  },

  *'a consumer gets each event, in the order of its key'(history) {
    const done = consumedIn(history).filter(({ how }) => how === 'returned');
    const posts = [...postsOf(history).values()].filter(({ outcome }) => outcome === 'acknowledged');
    // Retention waits only for a group that exists.
    const isKept = (post: Span): boolean =>
      history.trimmedSince === Infinity ||
      done.some((one) => one.ended + 60_000 < Math.max(post.began, history.trimmedSince));
    for (const post of posts.filter(isKept)) {
      const first = done.find(({ id }) => id === post.given.id);
      const laterIds = posts.filter((one) => one.key === post.key && isBefore(post, one)).map(({ given }) => given.id);
      const early = consumedIn(history).find((one) => laterIds.includes(one.id) && !(first && isBefore(first, one)));
      const overtaken = early && mayHaveChangedPartition(history, post, early) ? undefined : early;
      const missedBy = overtaken ?? (first === undefined && history.hasConsumer ? history.surveys.at(-1) : undefined);
      if (
        missedBy !== undefined &&
        !mayBeErased(history, post, missedBy) &&
        !mayHaveExpired(history, post, missedBy, true)
      )
        yield `the consumer had not finished ${post.given.id} ${timeOf(missedBy)}`;
    }
  },

  *'a consumer repeats an event only after a fault'(history) {
    for (const again of consumedIn(history)) {
      const last = consumedIn(history).findLast((one) => one.id === again.id && isBefore(one, again));
      if (last?.how !== 'returned' || mayBeStoredTwice(history, again.id)) continue;
      yield {
        detail: `${again.id} was finished ${timeOf(last)}, and came again ${timeOf(again)}`,
        excuse: excuseForRedelivery(history, last),
      };
    }
  },

  *'a large chunk that does not fit on the disk waits'(history) {
    for (const save of history.saves.filter((one) => one.freeBytes < LAST_BYTES && one.ended < history.onKafkaSince)) {
      const lately = { began: save.began - DISK_LOOK_MS, ended: save.ended };
      const troubles = history.troubles.filter((one) => overlap(one, lately));
      if (troubles.some(({ kind, began }) => kind === 'full-disk' && began > lately.began)) continue;
      const isOnlyFull = troubles.every(({ kind }) => kind === 'full-disk');
      if (save.error === undefined || isOnlyFull)
        yield `${save.id} ${timeOf(save)}, with ${save.freeBytes} bytes free: ${save.error ?? 'it was stored'}`;
    }
  },

  *'a valid call does not fail with a mistake in the code'({ calls }) {
    for (const call of calls) {
      const { error = '' } = call.rejection ?? {};
      if (/^(TypeError|ReferenceError|InvariantViolation)/.test(error)) yield `${call.name} ${timeOf(call)}: ${error}`;
    }
  },

  *'a read writes nothing'({ surveys }) {
    for (const survey of surveys)
      if (survey.written > 0) yield `the reads ${timeOf(survey)} wrote ${survey.written} bytes`;
  },

  *'once the faults end, all work ends or says why it is held'(history) {
    for (const survey of history.surveys) {
      yield* survey.unfinished;
      for (const [pipeline, { got }] of Object.entries(survey.runs))
        for (const run of got) {
          const { given } = startOf(history, run.id) ?? {};
          const isStuck =
            run.phase === 'held' || (run.phase === 'failed' && ![...WORKFLOWS, ...CHILDREN].includes(pipeline));
          const mayBeStuck = !survey.isRepaired && given !== undefined && isLasting(given);
          if (isStuck && !mayBeStuck) yield `${pipeline} ${run.key} is ${run.phase} ${timeOf(survey)}: ${run.error}`;
          if (!isStuck && !hasEnded(run) && !mayBeStuck) yield `${pipeline} ${run.key} is still ${run.phase}`;
        }
    }
  },
};
