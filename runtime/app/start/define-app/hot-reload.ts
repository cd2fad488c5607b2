/**
 * Ends the subscriptions that a hot reload has replaced, and names those that it has left. A development server never unsubscribes.
 *
 * Two evaluations without an edit between them are bundles of the same code. Both are in use, so both keep their subscriptions.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { Observable } from '../../../kit/rxjs.ts';
import { type AppHost, apps, type Definition, type Evaluation, logOf, type Subscribed } from './definition.ts';

/** How long a new evaluation has to subscribe, before the log names what it has left. */
const SUBSCRIBE_MS = 1000;

/** Read once for each evaluation, so that a later edit does not make it look newer than it is. */
const lastEdits = new WeakMap<Definition | Evaluation, Promise<number>>();
/** The lines that an evaluation has logged. */
const logged = new WeakMap<Definition, Set<string>>();
/** The subscriptions that the log has named as left behind. */
const named = new WeakSet<Subscribed>();

/** Ends the older side of each pair. @returns what the new subscriber gets */
export async function settleRivals<Item>(
  own: Subscribed,
  rivals: readonly Subscribed[],
  begin: () => Observable<Item>,
): Promise<Observable<Item>> {
  let host: AppHost;
  try {
    host = await own.host();
    await host.runtimeFor(own.definition);
  } catch {
    return begin(); // the old code stays, and this subscription reports why the new code does not run
  }
  const settling = endOutdated(host, own, rivals);
  // The search for edits takes seconds in a large project. A candidate only queues behind its rivals, so it need not wait for that,
  // unless it may be the old code itself. A member or a consumer would work beside the old code meanwhile.
  if (own.isElection && !rivals.some((rival) => isLater(rival, own))) return begin();
  return (await settling) ? begin() : refuse(own);
}

/** Never rejects. @returns false if `own` is the outdated one */
async function endOutdated(host: AppHost, own: Subscribed, rivals: readonly Subscribed[]): Promise<boolean> {
  const { name, definition } = own;
  const outdated: Subscribed[] = [];
  for (const rival of rivals) {
    if (!(await isOpenIn(host, rival))) continue;
    if (await replaces(host, own, rival)) outdated.push(rival);
    else if (await replaces(host, rival, own)) return false;
    else if (rival.definition !== definition)
      logOnce(definition, `${name} runs in two evaluations of the app, because no source file changed between them`);
  }
  // All at once, so that one of them cannot pass the lead to another.
  for (const { replaced } of outdated) replaced.abort();
  if (outdated.length > 0) {
    logOf(definition)('info', `the reloaded code takes over ${name}`);
    void logLeftBehind(host, own);
  }
  return true;
}

/** Never rejects. */
export async function logLeftBehind(host: AppHost, newer: Evaluation): Promise<void> {
  const outdated: Subscribed[] = [];
  for (const one of [...apps().subscribed])
    if ((await isOpenIn(host, one)) && (await replaces(host, newer, one))) outdated.push(one);
  await pause(SUBSCRIBE_MS, null, { ref: false });
  for (const one of outdated.filter((old) => isOpen(old) && !named.has(old))) {
    named.add(one);
    const cause = 'the reloaded code has not subscribed to it. If you have removed it, restart the process';
    logOf(newer.definition)('warn', `${one.name} still runs the old code, because ${cause}`);
  }
}

/** For old code that subscribes again, as after the delay of a `retry`. It completes only once, or `repeat` would never rest. */
function refuse({ name, definition }: Subscribed): Observable<never> {
  const isFirst = logOnce(definition, `old code has subscribed to ${name} again, and the reloaded code keeps it`);
  return new Observable((subscriber) => {
    if (isFirst) subscriber.complete();
  });
}

function isLater(one: Evaluation, other: Evaluation): boolean {
  if (one.definition === other.definition) return one.calledMs > other.calledMs;
  return one.definition.number > other.definition.number;
}

async function replaces(host: AppHost, newer: Evaluation, older: Evaluation): Promise<boolean> {
  if (!isLater(newer, older)) return false;
  const [app, oldApp] = [newer.definition, older.definition];
  if (app !== oldApp) return (await lastEditAt(host, app)) > oldApp.evaluatedMs;
  if (newer.module === undefined || newer.module !== older.module) return false;
  const editedMs = await lastEditAt(host, newer);
  return older.calledMs < editedMs && editedMs <= newer.calledMs;
}

function lastEditAt(host: AppHost, evaluation: Definition | Evaluation): Promise<number> {
  const reading = lastEdits.getOrInsertComputed(evaluation, () => host.lastEditMs?.() ?? Promise.resolve(0));
  return reading;
}

function isOpen(one: Subscribed): boolean {
  return apps().subscribed.has(one) && !one.replaced.signal.aborted;
}

/** A process may have apps for several data directories. */
async function isOpenIn(host: AppHost, one: Subscribed): Promise<boolean> {
  return isOpen(one) && (await one.host().catch(() => null)) === host;
}

/** @returns false if the log has it already */
function logOnce(definition: Definition, text: string): boolean {
  const lines = logged.get(definition) ?? new Set();
  if (lines.has(text)) return false;
  logged.set(definition, lines.add(text));
  logOf(definition)('info', text);
  return true;
}
