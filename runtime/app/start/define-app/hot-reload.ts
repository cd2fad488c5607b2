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
  const { name, definition } = own;
  let host: AppHost;
  try {
    host = await own.host();
    await host.runtimeFor(definition);
  } catch {
    return begin(); // the old code stays, and this subscription reports why the new code does not run
  }
  const outdated: Subscribed[] = [];
  for (const rival of rivals) {
    if (!(await isOpenIn(host, rival))) continue;
    if (await replaces(host, own, rival)) outdated.push(rival);
    else if (await replaces(host, rival, own)) return refuse(own);
    else if (rival.definition !== definition)
      logOnce(definition, `${name} runs in two evaluations of the app, because no source file changed between them`);
  }
  // All at once, so that one of them cannot pass the lead to another.
  for (const { replaced } of outdated) replaced.abort();
  if (outdated.length > 0) {
    logOf(definition)('info', `the reloaded code takes over ${name}`);
    void logLeftBehind(host, own);
  }
  return begin();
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

async function replaces(host: AppHost, newer: Evaluation, older: Evaluation): Promise<boolean> {
  const [app, oldApp] = [newer.definition, older.definition];
  if (app !== oldApp) return app.number > oldApp.number && (await lastEditAt(host, app)) > oldApp.evaluatedMs;
  if (newer.module === undefined || newer.module !== older.module) return false;
  const editedMs = await lastEditAt(host, newer);
  return older.calledMs < editedMs && editedMs <= newer.calledMs;
}

function lastEditAt(host: AppHost, evaluation: Definition | Evaluation): Promise<number> {
  const reading = lastEdits.get(evaluation) ?? host.lastEditMs?.() ?? Promise.resolve(0);
  lastEdits.set(evaluation, reading);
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
